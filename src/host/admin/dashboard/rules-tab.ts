import { markup, type Html } from './html.ts';
import { difference } from './rules-difference.ts';
import { revisionOf, textInForce, type RulesInForce } from './rules-in-force.ts';
import type { TrialParts } from './rules-trial.ts';

/** The fields of the tab's form. */
export interface DraftFields {
  readonly draft: string;
  readonly call: string;
  readonly url: string;
  readonly from: string;
  /** The revision of the rules that were in force when the draft was begun. */
  readonly base: string;
}

interface RulesTab {
  readonly card: Html;
  readonly fields: DraftFields;
  readonly parts: TrialParts;
  /** Why the submitted change was not made. */
  readonly rejection: Html | undefined;
  readonly mayChange: boolean;
}

const starter = {
  call: 'sip:42@example.com',
  url: 'https://example.com/?room=42',
  draft: `<?xml version="1.0" encoding="UTF-8"?>
<!-- A call to 42 and a web request with ?room=42 reach the same instance. -->
<user-centric-rules>
  <sip-rules>
    <request-uri><match>^sips?:([0-9]+)@</match></request-uri>
  </sip-rules>
  <http-rules>
    <request-uri parameter="room" return="parameter.room"><exist/></request-uri>
  </http-rules>
</user-centric-rules>
`,
};

/** A draft begins as a copy of the rules in force, or as an example if there is no XML to copy. */
export function initialFields(inForce: RulesInForce): DraftFields {
  const text = textInForce(inForce);
  const empty = { call: '', url: '', from: '', base: revisionOf(text) };
  return text === '' || inForce.file?.isPlugin === true
    ? { ...empty, ...starter }
    : { ...empty, draft: text };
}

/** Renders the rules in force, the editor and the sample requests. The first button only checks, so Enter never applies. */
export function rulesTab({ card, fields, parts, rejection, mayChange }: RulesTab): Html {
  const apply = mayChange
    ? markup`<button name="apply">Apply to all peers</button>`
    : markup`<span class="soft">This token is read-only. To apply a draft, log in with admin.token.</span>`;
  return markup`${card}
    <form id="workbench" class="pair" method="post" action="?tab=rules" autocomplete="off" spellcheck="false" autocapitalize="off">
      <button hidden></button>
      <input type="hidden" name="base" value="${fields.base}" />
      <section class="card">
        <h2><label for="draft">Draft</label> <span class="soft" id="edited" hidden>edited, not applied</span></h2>
        <div class="editor">
          <div class="gutter" aria-hidden="true"><div id="lines"><div id="marks"></div><pre id="numbers"></pre></div></div>
          <textarea id="draft" name="draft" rows="17" wrap="off" required aria-describedby="findings">
${fields.draft}</textarea>
        </div>
        <p id="no-contact" class="callout critical" role="alert" hidden></p>
        <div id="rejection">${rejection}</div>
        ${parts.findings}
        <div class="buttons">
          <button class="plain">Check</button>
          <button class="plain" type="button" id="discard" hidden>Discard changes</button>
          ${apply}
        </div>
        <small>Applied rules take precedence over the rule file of every peer. Active calls stay on their instances.</small>
      </section>
      <section class="card samples">
        <h2>Try the draft <span class="soft">nothing is sent or changed</span></h2>
        ${sampleField('call', 'Call', fields.call)}
        ${sampleField('url', 'URL', fields.url)}
        <label for="from">Client</label>
        <input id="from" name="from" value="${fields.from}" placeholder="IP address (optional)" />
        ${parts.routes}
      </section>
    </form>`;
}

function sampleField(name: 'call' | 'url', label: string, value: string): Html {
  return markup`<label for="${name}">${label}</label>
    <textarea id="${name}" name="${name}" rows="2" placeholder="${starter[name]} or a whole request">
${value}</textarea>`;
}

/** Whether applying the draft would undo a change that was made after the draft was begun. */
export function isOutdated({ draft, base }: DraftFields, inForce: RulesInForce): boolean {
  return ![base, revisionOf(draft)].includes(revisionOf(textInForce(inForce)));
}

/** Renders what an outdated draft would change. Its button overrides only the revision that is shown here. */
export function conflict(draft: string, inForce: RulesInForce, mayChange: boolean): Html {
  const text = textInForce(inForce);
  const button = markup`<button name="apply" value="${revisionOf(text)}">Replace the changed rules</button>`;
  return markup`<div class="callout warning conflict">
    <p><b>The rules in force have changed since you began this draft.</b> Your draft would remove the lines marked − from
      them, and add those marked +. Copy what you want to keep into the draft.</p>
    ${difference(text, draft)}
    ${mayChange ? button : undefined}
  </div>`;
}
