/**
 * The browser script of the Rules tab. It numbers the lines, keeps the form in the storage of the browser tab, and has
 * the peer check the draft after each pause in typing. The peer renders and escapes the results. Only one check runs at
 * a time, and its response is discarded if the form has changed meanwhile.
 */
export const rulesScript = String.raw`
const pauseMs = 300, timeoutMs = 15000, storageKey = 'sailring-rules';
const byId = (id) => document.getElementById(id);
const form = byId('workbench'), editor = byId('draft');
const isEdited = () => editor.value !== form.dataset.initial;
const formBody = () => new URLSearchParams(new FormData(form));

let isSaved = true;
function save() {
  const { draft, base, ...samples } = Object.fromEntries(formBody());
  try {
    // An unedited draft is not saved, so that it follows the rules in force.
    sessionStorage.setItem(storageKey, JSON.stringify(isEdited() ? { draft, base, ...samples } : samples));
    isSaved = true;
  } catch {
    isSaved = false;
  }
}

function restore() {
  try {
    const saved = JSON.parse(sessionStorage.getItem(storageKey)) ?? {};
    for (const [name, value] of Object.entries(saved)) form.elements[name].value = value;
  } catch {
    // Without storage, the form keeps the values that the peer has sent.
  }
  if (!isEdited()) form.elements.base.value = form.dataset.digest;
}

function markLines() {
  const marks = [...byId('findings').querySelectorAll('[data-line]')].map((link) => {
    const mark = document.createElement('i');
    mark.className = link.closest('.critical') ? 'critical' : 'warning';
    mark.style.setProperty('--at', link.dataset.line - 1);
    return mark;
  });
  byId('marks').replaceChildren(...marks);
}

function goTo(line, column) {
  const lines = editor.value.split('\n');
  const start = lines.slice(0, line - 1).reduce((sum, text) => sum + text.length + 1, 0);
  const at = start + [...(lines[line - 1] ?? '')].slice(0, column - 1).join('').length;
  editor.setSelectionRange(at, at);
  editor.focus();
  editor.scrollTop = line * parseFloat(getComputedStyle(editor).lineHeight) - editor.clientHeight / 2;
  editor.scrollIntoView({ block: 'nearest' });
}

async function fetchParts(body) {
  // A relative URL would inherit a password from the address bar, which fetch rejects.
  const url = location.origin + location.pathname + '?part=trial';
  const response = await fetch(url, { method: 'POST', body, signal: AbortSignal.timeout(timeoutMs) });
  if (!response.ok) throw new Error('the response was HTTP ' + response.status);
  const page = new DOMParser().parseFromString(await response.text(), 'text/html');
  const parts = ['findings', 'routes'].map((id) => page.getElementById(id));
  if (parts.includes(null)) throw new Error('the response was not the Rules tab');
  return parts;
}

function showPart(fresh) {
  for (const details of fresh.querySelectorAll('details')) details.open = byId(details.id)?.open;
  // An unchanged part keeps the focus, and a screen reader does not repeat it.
  if (fresh.innerHTML !== byId(fresh.id).innerHTML) byId(fresh.id).replaceChildren(...fresh.childNodes);
}

function showFailure(error) {
  const causes = { TimeoutError: 'the peer did not respond', TypeError: 'the connection failed' };
  const textContent = 'Not checked: ' + (causes[error.name] ?? error.message) + '. Press Check to try again.';
  byId('findings').replaceChildren(Object.assign(document.createElement('p'), { className: 'callout warning', textContent }));
  byId('routes').replaceChildren();
}

let timer, isChecking = false;
async function check() {
  clearTimeout(timer);
  if (isChecking) return;
  isChecking = true;
  form.ariaBusy = 'true';
  const body = formBody();
  const result = await fetchParts(body).catch((error) => error);
  isChecking = false;
  if (String(body) !== String(formBody())) return changed();
  if (Array.isArray(result)) result.forEach(showPart);
  else showFailure(result);
  markLines();
  form.ariaBusy = 'false';
}

function changed() {
  byId('numbers').textContent = editor.value.split('\n').map((_, at) => at + 1).join('\n');
  byId('edited').hidden = byId('discard').hidden = !isEdited();
  form.ariaBusy = 'true';
  save();
  clearTimeout(timer);
  timer = setTimeout(check, pauseMs);
}

form.addEventListener('input', changed);
form.addEventListener('submit', (event) => {
  if (event.submitter?.name === 'apply') {
    // The peer returns the draft if it rejects it.
    isSaved = true;
    return;
  }
  event.preventDefault();
  check();
});
form.addEventListener('click', (event) => {
  const link = event.target.closest('[data-line]') ?? event.target.closest('li')?.querySelector('[data-line]');
  if (!link) return;
  event.preventDefault();
  goTo(Number(link.dataset.line), Number(link.dataset.column));
});
byId('discard').addEventListener('click', () => {
  if (!confirm('Discard your changes to the draft?')) return;
  editor.value = form.dataset.initial;
  form.elements.base.value = form.dataset.digest;
  editor.focus();
  changed();
});
editor.addEventListener('scroll', () => (byId('lines').style.top = -editor.scrollTop + 'px'));
addEventListener('beforeunload', (event) => {
  if (!isSaved && isEdited()) event.preventDefault();
});

// Replacing the history entry keeps a reload from submitting a rejected draft again.
if (form.dataset.posted === 'true') history.replaceState(null, '');
else restore();
changed();
check();
`;
