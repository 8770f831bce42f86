/**
 * The browser script of the Rules tab. It numbers the lines, keeps the draft in the browser's storage, follows the rules
 * in force, and has the peer check the draft after each pause in typing. The peer renders and escapes the results. Only
 * one check runs at a time, and its response is discarded if the form has changed meanwhile. Changes are submitted
 * without leaving the page, so the draft stays on the screen if the peer has died.
 */
export const rulesScript = String.raw`
const pauseMs = 300, followMs = 1000, hiddenFollowMs = 15000, timeoutMs = 15000, storageKey = 'sailring-rules';
const byId = (id) => document.getElementById(id);
const form = byId('workbench'), editor = byId('draft'), noContact = byId('no-contact');
const facts = () => byId('facts').dataset;
const isEdited = () => editor.value !== facts().initial;
const formBody = () => new URLSearchParams(new FormData(form));

// The draft outlives the browser tab. The sample requests do not, because a pasted request may contain credentials.
function load(storage) {
  try {
    return JSON.parse(window[storage].getItem(storageKey)) ?? {};
  } catch {
    return {};
  }
}

function store(storage, fields) {
  try {
    window[storage].setItem(storageKey, JSON.stringify(fields));
  } catch {
    // Without storage, the page asks before it is closed.
  }
}

let savedDraft = load('localStorage').draft;
function save() {
  const { draft, base, ...samples } = Object.fromEntries(formBody());
  store('sessionStorage', samples);
  // All tabs share the stored draft, so a tab replaces that of another only when its own is edited.
  const isOwn = load('localStorage').draft === savedDraft;
  // An unedited draft is not saved, so that it follows the rules in force.
  if (isOwn || (isEdited() && draft !== savedDraft)) store('localStorage', isEdited() ? { draft, base } : {});
  savedDraft = isEdited() ? draft : undefined;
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

async function fetchPage(query, body) {
  // A relative URL would inherit a password from the address bar, which fetch rejects.
  const url = location.origin + location.pathname + '?' + new URLSearchParams(query);
  const response = await fetch(url, { method: body ? 'POST' : 'GET', body, signal: AbortSignal.timeout(timeoutMs) });
  if (!response.ok) throw new Error('the response was HTTP ' + response.status);
  return new DOMParser().parseFromString(await response.text(), 'text/html');
}

async function fetchParts(query, body, ids) {
  const page = await fetchPage(query, body);
  const parts = ids.map((id) => page.getElementById(id));
  if (parts.includes(null)) throw new Error('the response was not the Rules tab');
  return parts;
}

function showPart(fresh) {
  for (const details of fresh.querySelectorAll('details')) details.open = byId(details.id)?.open;
  // An unchanged part keeps the focus, and a screen reader does not repeat it.
  if (fresh.innerHTML !== byId(fresh.id).innerHTML) byId(fresh.id).replaceChildren(...fresh.childNodes);
}

const causeOf = (error) => ({ TimeoutError: 'the peer did not respond', TypeError: 'the connection failed' })[error.name] ?? error.message;
const callout = (tone, textContent) => Object.assign(document.createElement('p'), { className: 'callout ' + tone, textContent });

function showFailure(error) {
  byId('findings').replaceChildren(callout('warning', 'Not checked: ' + causeOf(error) + '. Press Check to try again.'));
  byId('routes').replaceChildren();
}

let timer, isChecking = false;
async function check() {
  clearTimeout(timer);
  if (isChecking) return;
  isChecking = true;
  form.ariaBusy = 'true';
  const body = formBody();
  const result = await fetchParts({ part: 'trial' }, body, ['findings', 'routes']).catch((error) => error);
  isChecking = false;
  if (String(body) !== String(formBody())) return changed();
  if (Array.isArray(result)) result.forEach(showPart);
  else showFailure(result);
  markLines();
  form.ariaBusy = 'false';
}

function changed() {
  if (!isEdited()) form.elements.base.value = facts().revision;
  byId('numbers').textContent = editor.value.split('\n').map((_, at) => at + 1).join('\n');
  byId('edited').hidden = byId('discard').hidden = !isEdited();
  form.ariaBusy = 'true';
  save();
  clearTimeout(timer);
  timer = setTimeout(check, pauseMs);
}

function showInForce(card) {
  const wasEdited = isEdited(), { revision, tag, applied } = facts();
  const fresh = card.firstElementChild.dataset;
  if (fresh.tag === tag && fresh.applied === applied) return;
  const hadFocus = byId('in-force').contains(document.activeElement);
  byId('in-force').replaceChildren(...card.childNodes);
  if (hadFocus) byId('in-force').focus();
  if (fresh.revision === revision) return;
  // A simultaneous change at another peer can replace applied rules without keeping them, so they stay as the draft.
  const isOverruled = fresh.applied === revision && fresh.previous !== revision;
  if (!wasEdited && !isOverruled) editor.value = fresh.initial;
  changed();
}

// The count is odd while a change is being submitted. A card that was requested before or during a change is outdated.
let submissions = 0;
async function follow() {
  const before = submissions;
  try {
    const page = await fetchPage({ part: 'in-force', applied: facts().applied, shown: facts().tag });
    const card = page.getElementById('in-force');
    if (card && before === submissions && before % 2 === 0) showInForce(card);
    if (!noContact.hidden) check();
    noContact.hidden = true;
  } catch (error) {
    if (noContact.hidden) {
      noContact.textContent = 'This page has lost contact with its peer: ' + causeOf(error) +
        '. Your draft is kept, and the page keeps trying. To go on now, copy the draft into the Rules tab of another peer.';
      showFailure(error);
    }
    noContact.hidden = false;
  }
  setTimeout(follow, document.hidden ? hiddenFollowMs : followMs);
}

async function submit(button) {
  if (submissions % 2 === 1) return;
  submissions++;
  const body = new URLSearchParams(new FormData(button.form, button));
  try {
    const [card, rejection, findings] = await fetchParts({ tab: 'rules' }, body, ['in-force', 'rejection', 'findings']);
    const { applied } = card.firstElementChild.dataset;
    // What was typed meanwhile builds on the applied draft.
    if (applied && button.form === form) {
      form.elements.base.value = applied;
      form.querySelector('.conflict')?.remove();
    }
    showInForce(card);
    showPart(rejection);
    if (findings.querySelector('.conflict')) showPart(findings);
    changed();
  } catch (error) {
    const text = 'The peer has not confirmed the change: ' + causeOf(error) + '. Look at the rules in force at another peer.';
    byId('rejection').replaceChildren(callout('critical', text));
  }
  submissions++;
  // The conflict explains the rejection above it, so both must be on the screen.
  if (byId('rejection').hasChildNodes()) form.querySelector('.conflict')?.scrollIntoView({ block: 'nearest' });
  byId(byId('rejection').hasChildNodes() ? 'rejection' : 'in-force').scrollIntoView({ block: 'nearest' });
}

function edited() {
  byId('rejection').replaceChildren();
  changed();
}

form.addEventListener('input', edited);
document.addEventListener('submit', (event) => {
  event.preventDefault();
  if (event.submitter?.name) submit(event.submitter);
  else check();
});
form.addEventListener('click', (event) => {
  const link = event.target.closest('[data-line]') ?? event.target.closest('li')?.querySelector('[data-line]');
  if (!link) return;
  event.preventDefault();
  goTo(Number(link.dataset.line), Number(link.dataset.column));
});
byId('discard').addEventListener('click', () => {
  if (!confirm('Discard your changes to the draft?')) return;
  editor.value = facts().initial;
  editor.focus();
  edited();
});
editor.addEventListener('scroll', () => (byId('lines').style.top = -editor.scrollTop + 'px'));
addEventListener('beforeunload', (event) => {
  // The stored draft can be read only at the address of this peer.
  if (isEdited() && (!noContact.hidden || load('localStorage').draft !== editor.value)) event.preventDefault();
});

for (const [name, value] of Object.entries({ ...load('sessionStorage'), ...load('localStorage') })) form.elements[name].value = value;
changed();
check();
setTimeout(follow, followMs);
`;
