import { escape } from './markup.ts';
import type { Participant } from './participants.ts';

/** The data that a visitor sees of a conference. It is also the body of the JSON response. */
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
body { font: 16px/1.5 system-ui, sans-serif; max-width: 52rem; margin: 3rem auto; padding: 0 1.25rem; }
h1 { font-size: 1.6rem; margin: 0 0 .25rem; }
a, .instance { color: var(--accent); font-weight: 600; }
.soft { color: var(--soft); }
.notice { border-left: 4px solid var(--accent); background: #8882; padding: .6rem 1rem; }
dl { display: grid; grid-template-columns: max-content 1fr; gap: .35rem 1.25rem; margin: 1.5rem 0; }
dt { color: var(--soft); }
dd { margin: 0; overflow-wrap: anywhere; }
table { border-collapse: collapse; width: 100%; }
th, td { text-align: left; padding: .5rem 1rem .5rem 0; border-bottom: 1px solid var(--line);
  overflow-wrap: anywhere; vertical-align: baseline; }
th { color: var(--soft); font-weight: 500; }
td:last-child { padding-right: 0; text-align: right; }
time, button, code { white-space: nowrap; }
small { display: block; }
input, button { font: inherit; padding: .35rem .7rem; border: 1px solid var(--line); border-radius: .35rem; }
button { cursor: pointer; }
td button { font-size: .875rem; padding: .15rem .6rem; }
.first { background: var(--accent); border-color: var(--accent); color: var(--on-accent); }
`;

/** Renders the page of a conference, which reloads itself every five seconds. */
export function conferencePage(view: ConferenceView, dashboardUrl: string | undefined): string {
  const dashboard =
    dashboardUrl === undefined
      ? ''
      : ` · <a href="${escape(dashboardUrl)}">Open the cluster's dashboard</a>`;
  const rows = view.participants.map(rowOf);
  const participants =
    rows.length === 0
      ? '<p class="soft">No phones have joined yet.</p>'
      : `<form method="post"><table>
<thead><tr><th>Phone and Call-ID</th><th>Since</th><td></td></tr></thead>
<tbody>${rows.join('\n')}</tbody></table></form>`;
  return page(
    `Conference ${view.conference}`,
    '<meta http-equiv="refresh" content="5">',
    `<h1>Conference ${escape(view.conference)}</h1>
<p>Served by <span class="instance">${escape(view.instance)}</span></p>
${failoverNotice(view)}
<dl><dt>Phones connected</dt><dd>${view.participants.length}</dd>
<dt>Web visitors</dt><dd>${view.visitors}</dd></dl>
${participants}
<p><a href="/phone?${query(view.conference)}">Call a phone into the conference</a>${dashboard}</p>`,
  );
}

/**
 * Renders the form for calling a phone. It has its own page, because the conference page's reload would discard the
 * input.
 */
export function phonePage(conference: string): string {
  const target = `/conference?${query(conference)}`;
  return page(
    `Call a phone into conference ${conference}`,
    '',
    `<h1>Call a phone into conference ${escape(conference)}</h1>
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
    '',
    `<h1>Sailring demo</h1>
<p>Served by <span class="instance">${escape(instance)}</span></p>
<form action="/conference"><label>Conference <input name="ConferenceName" value="42"></label>
<button class="first">Enter</button></form>
<p class="soft">To join conference 42 by phone, send an INVITE to any user with the header <code>ConferenceName: 42</code>.</p>`,
  );
}

/** Renders a notice for as long as the conference has calls that began on another instance. */
function failoverNotice({ instance, participants }: ConferenceView): string {
  const origins = participants
    .map(({ joinedAt = instance }) => joinedAt)
    .filter((origin) => origin !== instance);
  if (origins.length === 0) return '';
  const from = escape([...new Set(origins)].join(' and '));
  return `<p class="notice" role="status"><strong>Failover:</strong> this conference has moved from ${from} to ${escape(instance)}.
${origins.length === 1 ? '1 call' : `${origins.length} calls`} stayed connected.</p>`;
}

function rowOf({ id, from, callId, since, isCaller }: Participant): string {
  const who = escape(withoutTag(from));
  return `<tr><td>${who}${isCaller ? '' : ' <span class="soft">(dialled out)</span>'}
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

function query(conference: string): string {
  return `ConferenceName=${escape(encodeURIComponent(conference))}`;
}

function page(title: string, head: string, body: string): string {
  return `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><title>${escape(title)}</title>
<meta name="viewport" content="width=device-width, initial-scale=1">${head}
<style>${style}</style></head>
<body>${body}</body></html>
`;
}
