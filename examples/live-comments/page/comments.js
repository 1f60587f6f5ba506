/** The list of comments. It changes at most once per frame and has a maximum length, so a busy room stays smooth. */
const MAX_COMMENTS = 100;
const list = document.querySelector('#comments');
const resume = document.querySelector('#resume');
const waiting = [];
let isScheduled = false;
let isPaused = false;
let endScrollTop = 0;
let onAuthorPressed = null;

function itemOf({ name, text }) {
  const author = document.createElement(onAuthorPressed ? 'button' : 'span');
  author.className = 'author';
  author.textContent = name;
  author.style.setProperty(
    '--hue',
    [...name].reduce((hash, letter) => ((hash + letter.codePointAt(0)) * 47) % 360, 0),
  );
  author.onclick = () => onAuthorPressed?.(name);
  const item = document.createElement('li');
  item.append(author, text);
  return item;
}

function render() {
  isScheduled = false;
  resume.hidden = !isPaused || waiting.length === 0;
  if (isPaused) return;
  list.append(...waiting.splice(0).map(itemOf));
  while (list.children.length > MAX_COMMENTS) list.firstChild.remove();
  list.scrollTop = list.scrollHeight;
  endScrollTop = list.scrollTop;
}

function setPaused(value) {
  if (value === isPaused) return;
  isPaused = value;
  render();
}

// The list is paused while the viewer reads earlier comments. A change of its height must not pause it.
list.onscroll = () => setPaused(list.scrollTop < Math.min(endScrollTop, list.scrollHeight - list.clientHeight) - 4);
resume.onclick = () => setPaused(false);
new ResizeObserver(render).observe(list);

export function addComment(comment) {
  waiting.push(comment);
  if (waiting.length > MAX_COMMENTS) waiting.shift();
  if (!isScheduled) requestAnimationFrame(render);
  isScheduled = true;
}

/** Empties the list before a replay. If `onAuthor` is set, it is called with the name of an author who is clicked. */
export function resetComments(onAuthor) {
  onAuthorPressed = onAuthor;
  waiting.length = 0;
  list.replaceChildren();
  setPaused(false);
}
