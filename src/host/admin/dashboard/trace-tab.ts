import {
  fateOf,
  type Explanation,
  type LocatedKey,
} from '../../../observability/diagnostics/explain/index.ts';
import type { TracedPeer } from '../../../observability/diagnostics/trace/index.ts';
import { markup, type Html } from './html.ts';
import { ruleSteps } from './rule-steps.ts';
import { sequenceDiagrams } from './sequence.ts';

/** The input and result of the form that was submitted last. */
export interface Queries {
  /** The text to search the traces for. */
  readonly went?: string;
  /** The further filters of the trace. */
  readonly status?: string;
  readonly trunk?: string;
  readonly since?: string;
  readonly traced?: readonly TracedPeer[] | undefined;
  readonly key?: string;
  readonly pool?: string;
  readonly located?: LocatedKey | undefined;
  readonly message?: string;
  readonly explained?: Explanation | undefined;
}

/** Renders the forms for trace, explain and locate, each followed by its result. */
export function traceTab(queries: Queries, hasPools: boolean): Html {
  const { went, status, trunk, since, traced, key, pool, located, message, explained } = queries;
  const poolInput = markup`<input name="pool" aria-label="Pool" placeholder="Pool" size="10" value="${pool}" />`;
  return markup`<section class="card">
      <h2><label for="went">Trace a recent call or HTTP request</label></h2>
      <form action="./">
        <input id="went" name="went" value="${went}" placeholder="Call-ID, number, IP or URL" />
        <label class="filter">Status <input name="status" value="${status}" placeholder="failed, 5xx" /></label>
        <label class="filter">Trunk <input name="trunk" value="${trunk}" placeholder="name" /></label>
        <label class="filter">Since <input name="since" value="${since}" placeholder="1h" /></label><button>Trace</button>
      </form>
      ${traced && sequenceDiagrams(traced)}
    </section>
    <div class="pair">
      <section class="card">
        <h2><label for="message">Explain how a request is routed</label></h2>
        <form method="post" action="./">
          <textarea id="message" name="message" rows="7" required placeholder="Paste a SIP or HTTP request, or an excerpt of a capture or log">
${message}</textarea><button>Explain</button>
        </form>
        ${explained && explainedPart(explained)}
      </section>
      <section class="card">
        <h2><label for="key">Locate a routing key</label></h2>
        <form action="./">
          <input id="key" name="key" value="${key}" placeholder="Room, user or Call-ID" required />${hasPools ? poolInput : undefined}<button>Look up</button>
        </form>
        ${located && locatedPart(located)}
      </section>
    </div>`;
}

function locatedPart({ instance, owner, successors, digest, home, homeBy }: LocatedKey): Html {
  const isElsewhere = home !== undefined && home !== owner;
  return markup`<p class="answer">
      ${instance === undefined ? 'No instance is available: the ring is empty.' : `New sessions with this routing key go to ${instance}.`}
    </p>
    <dl>
      <dt>owner on the ring</dt>
      <dd>${owner ?? '–'}${successors.length === 0 ? '' : `, then ${successors.join(', ')}`}</dd>
      ${
        isElsewhere
          ? markup`<dt>${homeBy === 'pin' ? 'pinned to' : 'in use at'}</dt>
              <dd>${home}</dd>`
          : undefined
      }
      <dt>digest</dt>
      <dd>${digest}</dd>
    </dl>`;
}

function explainedPart({ summary, steps, stamp, key, ifDraining, ifGone }: Explanation): Html {
  return markup`<p class="answer">${summary}</p>
    ${ruleSteps(steps)}
    <dl>
      <dt>stamp</dt>
      <dd>${stamp.state === 'none' ? 'none' : `${stamp.state}, names ${stamp.instance}`}</dd>
      ${
        key &&
        markup`<dt>routing key</dt>
          <dd>${key.key ?? key.digest}</dd>`
      }
      ${
        ifDraining &&
        markup`<dt>if the instance drains</dt>
          <dd>the request ${fateOf(ifDraining)}</dd>`
      }
      ${
        ifGone &&
        markup`<dt>if the instance fails</dt>
          <dd>the request ${fateOf(ifGone)}</dd>`
      }
    </dl>`;
}
