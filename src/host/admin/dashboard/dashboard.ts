import type { Explanation, LocatedKey } from '../../../observability/diagnostics/explain/index.ts';
import type { TracedPeer } from '../../../observability/diagnostics/trace/index.ts';
import type { Trial } from '../../../observability/diagnostics/trial/shape.ts';
import { readOnlyError } from '../access.ts';
import type { Overview } from '../../../observability/status/shape.ts';
import type { AdminRequest, Answer } from '../route.ts';
import type { AdminSource } from '../status.ts';
import { clientOf } from '../trial-pages.ts';
import { instanceForms } from './change-forms.ts';
import { markup, type Html } from './html.ts';
import { livePart, lostBanner } from './overview-tab.ts';
import { htmlAnswer, page, rulesScriptElement, scriptElement, type Frame } from './page.ts';
import { RouteClient } from './route-client.ts';
import {
  cardTag,
  inForceCard,
  revisionOf,
  textInForce,
  textToApply,
  type RulesInForce,
} from './rules-in-force.ts';
import { conflict, initialFields, isOutdated, rulesTab, type DraftFields } from './rules-tab.ts';
import { trialParts } from './rules-trial.ts';
import { traceTab, type Queries } from './trace-tab.ts';

/*
 * The dashboard shows the body of `GET /overview` to people, and has forms for trace, explain and runtime overrides.
 * The peer renders every page through the `markup` tag, which escapes all text. Only the charts, the automatic
 * refresh and the check of rules during typing need a browser script. The query string of `/` selects the tab.
 */

/** Serves one request for the dashboard. */
export class Dashboard {
  readonly #source: AdminSource;
  readonly #request: AdminRequest;
  readonly #api: RouteClient;

  constructor(source: AdminSource, request: AdminRequest) {
    this.#source = source;
    this.#request = request;
    this.#api = new RouteClient(source.routes, request);
  }

  /** Serves `GET /`. */
  async show(): Promise<Answer> {
    const { query, mayChange } = this.#request;
    const [tab, instance] = [query.get('tab'), query.get('instance')];
    if (instance !== undefined) return this.#instance(instance);
    if (query.get('part') === 'in-force') return this.#changedCard();
    if (tab === 'rules') return this.#rulesPage({});
    if (tab === 'trace' || query.has('went') || query.has('key')) return this.#search();
    const live = livePart(await this.#overview({ history: '1' }), mayChange);
    if (query.get('part') === 'live') return htmlAnswer(200, live);
    return this.#page('overview', markup`${lostBanner()}${live}${scriptElement}`);
  }

  /** Serves `POST /`. A successful change redirects, so that reloading the page does not repeat it. */
  async submit(): Promise<Answer> {
    const form = new Map(new URLSearchParams(await this.#request.body()));
    const [message, rules, draft] = [form.get('message'), form.get('rules'), form.get('draft')];
    if (message !== undefined) return this.#explain(message);
    // The tab calls its text `draft`, because a field named `rules` is applied at once.
    if (rules !== undefined) return this.#apply({ draft: rules });
    if (draft !== undefined) {
      const fields = { ...Object.fromEntries(form), draft };
      const confirmed = form.get('apply');
      if (confirmed === undefined) return this.#rulesPage(fields);
      return this.#apply(confirmed === '' ? fields : { ...fields, base: confirmed });
    }
    if (form.has('back')) return this.#goBack(form.get('back') === 'files', form.get('base'));
    const [rest = '', status] = [form.get('instance'), form.get('status')];
    const weight = Number(form.get('weight'));
    const body = JSON.stringify(status === undefined ? { weight } : { status });
    const { isOk, errors } = await this.#api.call('PUT', '/instances/', { body, rest });
    return isOk ? redirectTo('./') : this.#instance(rest, errors);
  }

  async #apply(posted: Partial<DraftFields>): Promise<Answer> {
    const inForce = await this.#inForce();
    const fields = { ...initialFields(inForce), ...posted };
    if (isOutdated(fields, inForce))
      return this.#rulesPage(posted, [
        'The draft was not applied, because it would undo a later change of the rules.',
      ]);
    const body = textToApply(fields.draft, inForce);
    const { isOk, errors } = await this.#api.call('PUT', '/rules', { body });
    return isOk ? redirectToApplied(body) : this.#rulesPage(posted, errors);
  }

  async #goBack(isToFiles: boolean, base: string | undefined): Promise<Answer> {
    const inForce = await this.#inForce();
    if (base !== revisionOf(textInForce(inForce)))
      return this.#rulesPage({}, [
        'Nothing was changed, because other rules have come into force meanwhile. Look at them first.',
      ]);
    const { isOk, errors } = await (isToFiles
      ? this.#api.call('DELETE', '/rules')
      : this.#api.call('POST', '/rules/rollback'));
    const text = (isToFiles ? undefined : inForce.previous?.text) ?? inForce.configured ?? '';
    return isOk ? redirectToApplied(text) : this.#rulesPage({}, errors);
  }

  async #inForce(): Promise<RulesInForce> {
    return (await this.#api.call('GET', '/rules')).body as RulesInForce;
  }

  #card(inForce: RulesInForce): Html {
    const { query, mayChange } = this.#request;
    const applied = query.get('applied') ?? '';
    return inForceCard({ inForce, initial: initialFields(inForce).draft, applied, mayChange });
  }

  /** Serves the card of the rules in force, or nothing if the browser already shows it. */
  async #changedCard(): Promise<Answer> {
    const inForce = await this.#inForce();
    const isShown = this.#request.query.get('shown') === cardTag(inForce);
    return htmlAnswer(200, isShown ? markup`` : this.#card(inForce));
  }

  async #rulesPage(posted: Partial<DraftFields>, errors: readonly string[] = []): Promise<Answer> {
    const { query, mayChange } = this.#request;
    const inForce = await this.#inForce();
    const fields = { ...initialFields(inForce), ...posted };
    const parts = trialParts(
      posted.draft === undefined ? [] : await this.#try(fields),
      isOutdated(fields, inForce) ? conflict(fields.draft, inForce, mayChange) : undefined,
    );
    if (query.get('part') === 'trial')
      return htmlAnswer(200, markup`${parts.findings}${parts.routes}`);
    const card = this.#card(inForce);
    const tab = rulesTab({ card, fields, parts, rejection: alertOf(errors), mayChange });
    return this.#page('rules', markup`${tab}${rulesScriptElement}`);
  }

  /** An invalid client address concerns only the sample requests, so the draft is still checked. */
  async #try({ draft, call, url, from }: DraftFields): Promise<Trial | readonly string[]> {
    const client = clientOf(from.trim());
    const isInvalid = typeof client === 'string';
    const samples = isInvalid ? {} : { requests: [call, url], from: from.trim() };
    const input = JSON.stringify({ draft, ...samples });
    const { isOk, body, errors } = await this.#api.call('POST', '/rules/try', { body: input });
    if (!isOk) return errors;
    if (!isInvalid) return body as Trial;
    const requests = [call, url].map((text) => (text.trim() === '' ? {} : { error: client }));
    return { ...(body as Trial), requests };
  }

  async #overview(query: Readonly<Record<string, string>>): Promise<Overview> {
    const { isOk, body, errors } = await this.#api.call('GET', '/overview', { query });
    if (!isOk) throw new Error(`the overview is not available: ${errors.join('; ')}`);
    return body as Overview;
  }

  async #instance(name: string, errors: readonly string[] = []): Promise<Answer> {
    const instance = (await this.#overview({})).instances.find((each) => each.name === name);
    if (instance !== undefined)
      return this.#changePage('overview', instanceForms(instance), errors);
    const unknown = `unknown instance "${name}"; select one in the overview`;
    return this.#changePage('overview', markup``, errors.length === 0 ? [unknown] : errors);
  }

  async #search(): Promise<Answer> {
    const { went = '', key = '', pool = '' } = Object.fromEntries(this.#request.query);
    const { status = '', trunk = '', since = '' } = Object.fromEntries(this.#request.query);
    const filters = Object.entries({ text: went, status, trunk, since }).filter(
      ([, it]) => it !== '',
    );
    if (filters.length > 0) {
      const { isOk, body, errors } = await this.#api.call('GET', '/trace', {
        query: Object.fromEntries(filters),
      });
      const traced = isOk ? (body as { peers: readonly TracedPeer[] }).peers : undefined;
      return this.#tracePage({ went, status, trunk, since, traced }, errors);
    }
    if (key === '') return this.#tracePage({}, []);
    const query = pool === '' ? { key } : { key, pool };
    const { isOk, body, errors } = await this.#api.call('GET', '/locate', { query });
    return this.#tracePage({ key, pool, located: isOk ? (body as LocatedKey) : undefined }, errors);
  }

  async #explain(message: string): Promise<Answer> {
    const { isOk, body, errors } = await this.#api.call('POST', '/explain', { body: message });
    return this.#tracePage(
      { message, explained: isOk ? (body as Explanation) : undefined },
      errors,
    );
  }

  #tracePage(queries: Queries, errors: readonly string[]): Answer {
    const hasPools = this.#source.status().pools !== undefined;
    return this.#page('trace', traceTab(queries, hasPools), errors);
  }

  #changePage(tab: Frame['tab'], forms: Html, errors: readonly string[] = []): Answer {
    return this.#request.mayChange
      ? this.#page(tab, forms, errors)
      : this.#page(tab, markup``, [readOnlyError]);
  }

  #page(tab: Frame['tab'], content: Html, errors: readonly string[] = []): Answer {
    const { mayChange, tokenFile } = this.#request;
    const frame = { tab, peer: this.#source.status().name, mayChange, tokenFile };
    return htmlAnswer(200, page(frame, markup`${alertOf(errors)}${content}`));
  }
}

function alertOf(errors: readonly string[]): Html | undefined {
  if (errors.length === 0) return undefined;
  const items = errors.map((error) => markup`<li>${error}</li>`);
  return markup`<section class="card alert" role="alert"><ul>${items}</ul></section>`;
}

function redirectToApplied(text: string): Answer {
  return redirectTo(`?tab=rules&applied=${revisionOf(text)}`);
}

function redirectTo(location: string): Answer {
  return { ...htmlAnswer(303, markup``), headers: { location } };
}
