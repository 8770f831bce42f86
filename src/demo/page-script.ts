import { hash } from 'node:crypto';
import { demoLimits } from './limits.ts';

/**
 * The script of the conference page. The instance sends the page's `main` element over a WebSocket after each change, and
 * the script applies only the differences, so that the keyboard focus stays where it is.
 */
export const pageScript = `
const main = document.querySelector('main');
const connection = document.querySelector('#connection');
const failure = document.querySelector('#failure');
const buttonTops = () => new Map([...main.querySelectorAll('button')].map((it) => [it, it.getBoundingClientRect().top]));
// An update replaces the rows whose order has changed, so a button is identified by its call.
const buttonOf = (call) => [...main.querySelectorAll('button')].find(({ value }) => value === call);
let failedCall;

// Makes the children of a node equal to those of another. A child with the same id, or else of the same kind, is kept.
function patch(node, wanted) {
  const ids = new Set([...wanted.children].map(({ id }) => id));
  for (const child of [...node.children]) if (child.id && !ids.has(child.id)) child.remove();
  let old = node.firstChild;
  for (const next of [...wanted.childNodes]) {
    if (old?.cloneNode().isEqualNode(next.cloneNode())) {
      if (old.children) patch(old, next);
      old = old.nextSibling;
    } else if (next.id || old?.id || !old) node.insertBefore(next, old);
    else {
      old.replaceWith(next);
      old = next.nextSibling;
    }
  }
  while (old?.nextSibling) old.nextSibling.remove();
  old?.remove();
}

function show(html) {
  const focused = document.activeElement, tops = buttonTops();
  patch(main, new DOMParser().parseFromString(html, 'text/html').body);
  for (const [button, top] of buttonTops())
    if (top !== tops.get(button)) button.animate({ opacity: [0.3, 0.6] }, ${demoLimits.movedButtonMs});
  if (!buttonOf(failedCall)) failure.textContent = '';
  // The focus must not pass to the button that hangs up another caller.
  if (!focused.isConnected) (buttonOf(focused.value) ?? document.querySelector('#counts')).focus({ preventScroll: true });
}

function connect() {
  const socket = new WebSocket('/conference' + location.search);
  let isAwaited = true;
  // The instance replies to every message. A page cannot see pings, so only this reveals a peer that hangs.
  const heartbeat = setInterval(() => {
    if (isAwaited) return reconnect();
    isAwaited = true;
    socket.send('');
  }, ${demoLimits.heartbeatMs});
  function reconnect() {
    clearInterval(heartbeat);
    socket.onmessage = socket.onclose = null;
    socket.close();
    connection.textContent = 'Reconnecting…';
    setTimeout(connect, ${demoLimits.reconnectMs} * (0.5 + Math.random()));
  }
  socket.onclose = reconnect;
  socket.onmessage = ({ data }) => {
    isAwaited = false;
    connection.textContent = '';
    show(data);
  };
}

// A button is dimmed for a moment when its row shifts. A click on it was aimed at another caller, as the second of a double click is.
main.addEventListener('click', (event) => {
  const isPointer = event.detail > 0;
  if (isPointer && event.target.closest('button')?.getAnimations().length) event.preventDefault();
});

main.addEventListener('submit', async (event) => {
  event.preventDefault();
  const button = event.submitter;
  failure.textContent = '';
  const body = new URLSearchParams({ out: button.value });
  const request = { method: 'POST', body, headers: { Accept: 'application/json' } };
  const response = await fetch(location.href, request).catch(() => undefined);
  if (response?.ok || !buttonOf(button.value)) return;
  failedCall = button.value;
  failure.textContent = 'The call of ' + button.closest('tr').cells[0].firstChild.data.trim() + ' was not hung up. Try again.';
});

connect();
`;

/** The source by which a Content-Security-Policy allows this script and no other. */
export const pageScriptSource = `'sha256-${hash('sha256', pageScript, 'base64')}'`;
