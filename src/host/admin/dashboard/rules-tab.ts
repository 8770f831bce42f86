import type { ApiBody } from '../openapi/shapes.ts';
import { markup, type Html } from './html.ts';
import type { TrialParts } from './rules-trial.ts';

export type RulesInForce = ApiBody<'Rules'>;

/** The fields of the tab's form. */
export interface DraftFields {
  readonly draft: string;
  readonly call: string;
  readonly url: string;
  readonly from: string;
  /** The digest of the rules that were in force when the draft was begun. */
  readonly base: string;
}

interface RulesTab {
  readonly inForce: RulesInForce;
  readonly fields: DraftFields;
  readonly parts: TrialParts;
  /** Whether the fields come from a submitted form, so that the browser's saved copy must not replace them. */
  readonly isPosted: boolean;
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
export function initialFields({ running, file, digest }: RulesInForce): DraftFields {
  const empty = { call: '', url: '', from: '', base: digest };
  return running === null || file?.isPlugin === true
    ? { ...empty, ...starter }
    : { ...empty, draft: running };
}

/** Renders the rules in force, the editor and the sample requests. Check is the first button, so Enter never applies. */
export function rulesTab({ inForce, fields, parts, isPosted, mayChange }: RulesTab): Html {
  const apply = mayChange
    ? markup`<button name="apply">Apply to all peers</button>`
    : markup`<span class="soft">This token is read-only. To apply a draft, log in with admin.token.</span>`;
  return markup`${inForceCard(inForce)}
    <form id="workbench" class="pair" method="post" action="?tab=rules" autocomplete="off" spellcheck="false" autocapitalize="off"
      data-initial="${initialFields(inForce).draft}" data-digest="${inForce.digest}" data-posted="${String(isPosted)}">
      <input type="hidden" name="base" value="${fields.base}" />
      <section class="card">
        <h2><label for="draft">Draft</label> <span class="soft" id="edited" hidden>edited, not applied</span></h2>
        <div class="editor">
          <div class="gutter" aria-hidden="true"><div id="lines"><div id="marks"></div><pre id="numbers"></pre></div></div>
          <textarea id="draft" name="draft" rows="17" wrap="off" required aria-describedby="findings">
${fields.draft}</textarea>
        </div>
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

function inForceCard(inForce: RulesInForce): Html {
  const { running, digest, odd } = inForce;
  const text =
    running === null
      ? undefined
      : markup`<details><summary>Show the text <span class="soft">(digest ${digest})</span></summary><pre tabindex="0">${running}</pre></details>`;
  return markup`<section class="card in-force">
    <h2>Rules in force</h2>
    <p>${originOf(inForce)}</p>
    ${odd.length === 0 ? undefined : markup`<p class="bad">These peers have not loaded the rules of the cluster: ${odd.join(', ')}.</p>`}
    ${text}
  </section>`;
}

function originOf({ source, file }: RulesInForce): Html {
  if (source === 'cluster')
    return markup`Cluster-wide rules, applied at run time. To return to the peers' own files, run <code>sailring rules clear</code>.`;
  if (file === undefined)
    return markup`None, so a call and its web requests may reach different instances. The draft begins as an example.`;
  return file.isPlugin
    ? markup`The plug-in <code>${file.path}</code>. You cannot edit it here, and applying an XML draft replaces it.`
    : markup`The file <code>${file.path}</code> of this peer.`;
}
