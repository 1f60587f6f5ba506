/** The hook that calls the backend, and the small components that several views use. */
import { type FormEvent, useRef, useState } from 'react';
import { createPortal } from 'react-dom';

type Fields = Record<string, string>;
const TIMEOUT_MS = 30_000;

/** `post` returns true on success. It ignores calls while one is pending, so a double tap has no second effect. */
export function usePost() {
  const [{ isBusy, error }, setState] = useState({ isBusy: false, error: '' });
  // A second tap can arrive before React has rendered the new state.
  const isPending = useRef(false);

  async function post(path: string, fields: Fields): Promise<boolean> {
    if (isPending.current) return false;
    isPending.current = true;
    setState({ isBusy: true, error: '' });
    const error = await fetch(path, {
      method: 'POST',
      body: new URLSearchParams(fields),
      signal: AbortSignal.timeout(TIMEOUT_MS),
    })
      .then(async (response) =>
        response.ok ? '' : (await response.text()) || `The request failed with status ${response.status}.`,
      )
      .catch(() => 'The server did not respond. Try again.');
    isPending.current = false;
    setState({ isBusy: false, error });
    return error === '';
  }

  return {
    post,
    isBusy,
    alert: (
      <p className="error" role="alert">
        {error}
      </p>
    ),
  };
}

interface ActionProps {
  readonly label: string;
  readonly title: string;
  readonly path: string;
  readonly fields?: Fields;
  /** The field that the user fills in. Without it, the dialog only asks for a confirmation. */
  readonly input?: { readonly name: string; readonly defaultValue?: string };
  onDone?(fields: Fields): void;
}

/** A button that opens a dialog, which sends one request to the backend. */
export function Action(props: ActionProps) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" onClick={() => setOpen(true)}>
        {props.label}
      </button>
      {isOpen && createPortal(<Dialog {...props} onClose={() => setOpen(false)} />, document.body)}
    </>
  );
}

function Dialog({ title, path, fields, input, onDone, onClose }: ActionProps & { onClose(): void }) {
  const { post, isBusy, alert } = usePost();

  async function submit(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    const form = event.currentTarget;
    const all = { ...fields, ...(input && { [input.name]: String(new FormData(form).get(input.name)) }) };
    if (!(await post(path, all))) return;
    form.closest('dialog')?.close();
    onDone?.(all);
  }

  return (
    <dialog ref={showModal} aria-label={title} onClose={onClose}>
      <form className="card" onSubmit={submit}>
        <h2>{title}</h2>
        {input && <input {...input} aria-label={title} autoComplete="off" autoCapitalize="none" required />}
        {alert}
        <div className="row">
          <button
            type="button"
            className="grow"
            onClick={({ currentTarget }) => currentTarget.closest('dialog')?.close()}
          >
            Cancel
          </button>
          <button type="submit" className="grow" disabled={isBusy}>
            OK
          </button>
        </div>
      </form>
    </dialog>
  );
}

const showModal = (dialog: HTMLDialogElement | null) => dialog?.showModal();

export function Avatar({ user }: { user: string }) {
  const hue = [...user].reduce((hash, letter) => (hash * 31 + letter.charCodeAt(0)) % 360, 0);
  return (
    <span className="avatar" style={{ background: `oklch(0.55 0.14 ${hue})` }} aria-hidden>
      {user[0].toUpperCase()}
    </span>
  );
}
