import { demoLimits } from './limits.ts';
import { escape } from './markup.ts';
import { pageScript } from './page-script.ts';
import type { Participant } from './participants.ts';

/** The data that a visitor sees of a conference. */
export interface ConferenceView {
  readonly conference: string;
  readonly instance: string;
  readonly participants: readonly Participant[];
  readonly visitors: number;
  /** The value of the visitor's session cookie. */
  readonly you: string;
}

const style = `
:root { color-scheme: light dark; --line: #8884; --soft: #666; --accent: #0a7d6c; --on-accent: #fff; }
@media (prefers-color-scheme: dark) { :root { --soft: #a6a6a6; --accent: #4fd1bd; --on-accent: #10201d; } }
body { font: 16px/1.5 system-ui, sans-serif; max-width: 52rem; margin: 3rem auto; padding: 0 1.25rem;
  overflow-wrap: anywhere; }
h1 { font-size: 1.6rem; margin: 0 0 .25rem; }
a, .instance { color: var(--accent); font-weight: 600; }
.soft { color: var(--soft); }
.notice { border-left: 4px solid var(--accent); background: #8882; padding: .6rem 1rem; }
#messages { position: fixed; inset: 0 0 auto; z-index: 1; text-align: center; background: #fde68a; color: #422006; }
#messages p { margin: 0; } #messages p:not(:empty) { padding: .4rem 1.25rem; }
dl { display: grid; grid-template-columns: max-content 1fr; gap: .35rem 1.25rem; margin: 1.5rem 0; }
dt { color: var(--soft); }
dd { margin: 0; }
table { border-collapse: collapse; width: 100%; }
th, td { text-align: left; padding: .5rem 1rem .5rem 0; border-bottom: 1px solid var(--line);
  vertical-align: baseline; }
th { color: var(--soft); font-weight: 500; }
td:last-child { padding-right: 0; text-align: right; }
time, button { white-space: nowrap; }
small { display: block; }
caption { text-align: left; }
input { margin: .25rem 0; box-sizing: border-box; max-width: 100%; }
input, button { font: inherit; padding: .35rem .7rem; border: 1px solid var(--line); border-radius: .35rem; }
button { cursor: pointer; }
td button { font-size: .875rem; padding: .15rem .6rem; }
.first { background: var(--accent); border-color: var(--accent); color: var(--on-accent); }
@media (pointer: coarse), (max-width: 30rem) { input, button { min-height: 2.75rem; } }
@media (max-width: 30rem) {
  table, caption, tbody { display: block; } thead { display: none; } td { padding: 0; border: 0; }
  tbody tr { display: grid; grid-template-columns: 1fr auto; align-items: center; padding: .5rem 0; border-top: 1px solid var(--line); }
  td:first-child { grid-column: 1 / -1; }
}
`;

/** Renders the page of a conference. */
export function conferencePage(view: ConferenceView, dashboardUrl: string | undefined): string {
  const title = `Conference ${shownName(view.conference)}`;
  return page(
    title,
    `<div id="messages"><p id="connection" role="status"></p><p id="failure" role="alert"></p></div>
<h1>${escape(title)}</h1>
<main>${conferenceState(view, dashboardUrl)}</main>
<script type="module">${pageScript}</script>`,
  );
}

/** Renders the part of a conference's page that is updated. Its script recognizes an element by the id. */
export function conferenceState(view: ConferenceView, dashboardUrl: string | undefined): string {
  const dashboard =
    dashboardUrl === undefined
      ? ''
      : ` · <a href="${escape(dashboardUrl)}">Open the cluster's dashboard</a>`;
  return `<p>Served by <span class="instance">${escape(view.instance)}</span></p>
<div role="status">${movedNotice(view)}</div>
<dl id="counts" tabindex="-1"><dt>Phones connected</dt><dd>${view.participants.length}</dd>
<dt>Web visitors</dt><dd>${view.visitors}</dd></dl>
<div>${participantList(view.participants)}</div>
<p><a href="${escape(pathOf('/phone', view.conference))}">Call a phone into the conference</a>${dashboard}</p>`;
}

function participantList(all: readonly Participant[]): string {
  if (all.length === 0) return '<p class="soft">No phones have joined yet.</p>';
  const rows = all.slice(0, demoLimits.participantsShownMax).map(rowOf);
  const caption =
    rows.length < all.length
      ? `<caption id="cut" class="soft">The list shows the first ${rows.length} of ${all.length} phones.</caption>`
      : '';
  return `<form method="post"><table>${caption}<thead><tr><th>Phone and Call-ID</th><th>Since</th><td></td></tr></thead>
<tbody>${rows.join('')}</tbody></table></form>`;
}

/** Renders the form for calling a phone. */
export function phonePage(conference: string): string {
  const target = escape(pathOf('/conference', conference));
  const title = `Call a phone into conference ${shownName(conference)}`;
  return page(
    title,
    `<h1>${escape(title)}</h1>
<form method="post" action="${target}">
<p><label>Address <input name="call" size="32" value="sip:phone@127.0.0.1:5070" required></label>
<button class="first">Call</button></p></form>
<p class="soft">The demo can call only loopback addresses on the host that serves this conference. To start a test phone there, run:
<code>sipp -sn uas -i 127.0.0.1 -p 5070</code></p>
<p><a href="${target}">Back to the conference</a></p>`,
  );
}

/** Renders the start page. */
export function indexPage(instance: string): string {
  return page(
    'Sailring demo',
    `<h1>Sailring demo</h1>
<p>Served by <span class="instance">${escape(instance)}</span></p>
<form action="/conference"><label>Conference <input name="ConferenceName" value="42" required></label>
<button class="first">Enter</button></form>
<p class="soft">To join conference 42 by phone, send an INVITE to any user with the header <code>ConferenceName: 42</code>.</p>`,
  );
}

/** Renders an error, with a link to the conference if there is one, or else to the start page. */
export function errorPage(text: string, conference: string | undefined): string {
  const link =
    conference === undefined
      ? '<a href="/">Back to the start page</a>'
      : `<a href="${escape(pathOf('/conference', conference))}">Back to the conference</a>`;
  return page(
    'Sailring demo',
    `<h1>Sailring demo</h1>\n<p class="notice">${escape(text)}.</p>\n<p>${link}</p>`,
  );
}

/** Renders a notice for as long as the conference has calls that have moved with it, after a crash or a drain. */
function movedNotice({ instance, participants }: ConferenceView): string {
  const moved = participants.filter(({ hasMoved }) => hasMoved);
  if (moved.length === 0) return '';
  const origins = new Set(moved.map(({ joinedAt = instance }) => joinedAt));
  const route = origins.has(instance) ? 'back' : `from ${[...origins].join(' and ')}`;
  return `<p class="notice">This conference has moved ${escape(route)} to ${escape(instance)}.
${moved.length === 1 ? '1 call' : `${moved.length} calls`} stayed connected.</p>`;
}

function rowOf({ id, from, callId, since, isCaller }: Participant): string {
  const who = escape(withoutTag(from));
  return `<tr id="call-${id}"><td>${who}${isCaller ? '' : ' <span class="soft">(dialled out)</span>'}
<small class="soft">${escape(callId)}</small></td><td>${time(since)}</td>
<td><button name="out" value="${id}" aria-label="Hang up ${who}">Hang up</button></td></tr>`;
}

/** Removes the tag from a From header for display. */
function withoutTag(from: string): string {
  return from.replace(/;\s*tag=[^;>"]*$/i, '').trimEnd();
}

/** Renders the time of day of an ISO 8601 timestamp. The full timestamp goes in the `datetime` attribute. */
function time(since: string): string {
  return `<time datetime="${escape(since)}">${escape(since.slice(11, 19))} UTC</time>`;
}

/** A link has the whole name, because that is the routing key. */
export function pathOf(pathname: string, conference: string): string {
  return `${pathname}?ConferenceName=${encodeURIComponent(conference)}`;
}

export function shownName(conference: string): string {
  return conference.slice(0, demoLimits.nameCharactersMax).toWellFormed();
}

function page(title: string, body: string): string {
  return `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><title>${escape(title)}</title>
<meta name="viewport" content="width=device-width, initial-scale=1">
<style>${style}</style></head>
<body>${body}</body></html>
`;
}
