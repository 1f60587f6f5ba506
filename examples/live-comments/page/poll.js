/** Shows the totals or the result of the latest poll. */
const choices = document.querySelector('#choices');
let shown = { id: null, isOver: false };

function buttonOf(id, choice, vote) {
  const button = document.createElement('button');
  button.onclick = async () => {
    if (await vote({ op: 'vote', id, choice })) button.setAttribute('aria-pressed', 'true');
  };
  return button;
}

/** `vote` sends a request, and resolves with true if it succeeded. */
export function showPoll({ op, poll, totals }, vote) {
  // A node that has stalled can publish totals after the result.
  if (poll.id === shown.id && shown.isOver) return;
  if (poll.id !== shown.id) choices.replaceChildren(...totals.map((_, i) => buttonOf(poll.id, i + 1, vote)));
  shown = { id: poll.id, isOver: op === 'result' };
  const votes = totals.reduce((sum, total) => sum + total);
  for (const [i, button] of [...choices.children].entries()) {
    const share = `${Math.round((100 * totals[i]) / (votes || 1))}%`;
    button.textContent = `${poll.choices[i]} ${share}`;
    button.style.setProperty('--share', share);
    button.disabled = shown.isOver;
  }
  const count = votes === 1 ? '1 vote' : `${votes.toLocaleString()} votes`;
  document.querySelector('#question').textContent = poll.question;
  document.querySelector('#votes').textContent = shown.isOver ? `Final result, ${count}` : count;
  document.querySelector('#poll').hidden = false;
}
