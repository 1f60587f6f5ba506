import { Chat, useChat } from '@ai-sdk/react';
import { useState } from 'react';
import { createRoot } from 'react-dom/client';
import { call, stopAnswer, transport } from './transport.js';

const chat = new Chat({ transport });
const isAnswering = (status) => status === 'submitted' || status === 'streaming';

/** Loads the conversation, which another tab may have continued. */
async function load() {
  const shown = chat.messages;
  const saved = await call('/api/messages');
  if (isAnswering(chat.status) || chat.messages !== shown) return;
  chat.messages = saved;
  chat.clearError();
  // If the last question has no saved answer yet, the page reads the answer's stream from its beginning.
  if (saved.at(-1)?.role === 'user') chat.resumeStream();
}

function Part({ part }) {
  if (part.type === 'file') return <img src={part.url} alt="From the model" />;
  return part.type === 'text' ? part.text : null;
}

function App() {
  const { messages, sendMessage, status, error } = useChat({ chat });
  const [failedStop, setFailedStop] = useState(null);
  const question = messages.findLast(({ role }) => role === 'user')?.id;
  const stopError = failedStop?.question === question ? failedStop?.text : null;
  const note = isAnswering(status) ? stopError : messages.at(-1)?.metadata?.note;

  function stop() {
    stopAnswer().catch(({ message }) => setFailedStop({ question, text: `Cannot stop the answer: ${message}` }));
  }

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
      <p role="status">{error?.message ?? note ?? status}</p>
      <form onSubmit={send}>
        <input name="text" aria-label="Question" required autoComplete="off" />
        <button type="submit" disabled={isAnswering(status)}>
          Ask
        </button>
        <button type="button" disabled={!isAnswering(status)} onClick={stop}>
          Stop
        </button>
      </form>
    </>
  );
}

function start() {
  const main = document.querySelector('main');
  load().then(
    () => createRoot(main).render(<App />),
    ({ message }) => {
      main.textContent = `The conversation could not be loaded (${message}). Retrying…`;
      setTimeout(start, 500 + Math.random() * 2000);
    },
  );
}

start();
window.addEventListener('focus', () => load().catch(console.error));
