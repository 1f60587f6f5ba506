import { useChat } from '@ai-sdk/react';
import { createRoot } from 'react-dom/client';
import { transport } from './transport.js';

function Part({ part }) {
  if (part.type === 'file') return <img src={part.url} alt="From the model" />;
  return part.type === 'text' ? part.text : null;
}

function Chat({ saved }) {
  // If the last question has no saved answer yet, the page reads the answer's stream from its beginning.
  const resume = saved.at(-1)?.role === 'user';
  const { messages, sendMessage, status, error } = useChat({ messages: saved, transport, resume });

  function send(event) {
    event.preventDefault();
    sendMessage({ text: event.target.elements.text.value });
    event.target.reset();
  }

  return (
    <>
      <ul>
        {messages.map(({ id, role, parts }) => (
          <li key={id} className={role}>
            {parts.map((part, index) => (
              // biome-ignore lint/suspicious/noArrayIndexKey: parts are only appended.
              <Part key={index} part={part} />
            ))}
          </li>
        ))}
      </ul>
      <p role="status">{error?.message ?? status}</p>
      <form onSubmit={send}>
        <input name="text" aria-label="Question" required autoComplete="off" />
        <button type="submit" disabled={status === 'submitted' || status === 'streaming'}>
          Ask
        </button>
      </form>
    </>
  );
}

fetch('/api/messages')
  .then((response) => response.json())
  .then((saved) => createRoot(document.querySelector('main')).render(<Chat saved={saved} />));
