import type { InstanceOverview } from '../../../observability/status/shape.ts';
import { amount } from './format.ts';
import { markup, type Html } from './html.ts';

/**
 * Renders the runtime overrides of one instance. They have their own page, because the rows of the overview can move
 * under the pointer when it refreshes.
 */
export function instanceForms({ name, pool, state, calls, weight }: InstanceOverview): Html {
  const form = (control: Html, help: string): Html =>
    markup`<form method="post" class="choice">
      <input type="hidden" name="instance" value="${name}" /><div>${control}</div><p class="soft">${help}</p>
    </form>`;
  const button = (status: string, word: string): Html =>
    markup`<button name="status" value="${status}">${word} ${name}</button>`;
  const weightInput = markup`<input name="weight" aria-label="Weight" type="number" min="0.1" max="100" step="0.1" value="${weight}" required /><button>Set weight</button>`;
  return markup`<section class="card narrow">
    <h2>Change ${name} <span class="soft">pool ${pool}, ${state}, active calls: ${amount(calls)}</span></h2>
    ${form(button('draining', 'Drain'), 'Routes new sessions elsewhere. A server keeps its active calls and its routing keys in use. A module that can resume its sessions moves them to other instances within seconds, and their calls stay up.')}
    ${form(button('disabled', 'Disable'), 'Drains the instance in the same way, and after 32 seconds sends the sessions that it still has to other instances too.')}
    ${form(button('enabled', 'Enable'), 'Lets the instance receive new sessions again.')}
    ${form(weightInput, 'Sets its share of new sessions, relative to the other instances of its pool.')}
    <p class="soft">A change applies to all peers. <a href="./">Back to the overview</a></p>
  </section>`;
}
