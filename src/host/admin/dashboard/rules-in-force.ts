import { hash } from 'node:crypto';
import type { ApiBody } from '../openapi/shapes.ts';
import { markup, type Html } from './html.ts';
import { difference, withLineFeeds } from './rules-difference.ts';

export type RulesInForce = ApiBody<'Rules'>;

/** Returns the text that a change replaces. Cluster-wide rules count even if this peer could not load them. */
export function textInForce({ text, running }: RulesInForce): string {
  return text ?? running ?? '';
}

/** Identifies a text of the rules. Unlike a peer's digest, it depends neither on line ends nor on the prefix table. */
export function revisionOf(text: string): string {
  return hash('sha256', withLineFeeds(text), 'base64url').slice(0, 16);
}

/** Returns the text to apply. A draft that repeats known rules gets their line ends, and so their digest. */
export function textToApply(draft: string, inForce: RulesInForce): string {
  const text = withLineFeeds(draft);
  const known = [textInForce(inForce), inForce.configured, inForce.previous?.text];
  return known.find((each) => withLineFeeds(each ?? '') === text) ?? text;
}

export interface InForceCard {
  readonly inForce: RulesInForce;
  /** The text with which a new draft begins. */
  readonly initial: string;
  /** The revision that the operator has just put into force, or empty. */
  readonly applied: string;
  readonly mayChange: boolean;
}

/** Changes whenever the card does, so that an unchanged card need not be rendered and sent again. */
export function cardTag(inForce: RulesInForce): string {
  return revisionOf(JSON.stringify(inForce));
}

/** Renders the rules in force, how far they have spread, and the ways back. The browser script keeps it up to date. */
export function inForceCard({ inForce, initial, applied, mayChange }: InForceCard): Html {
  const { running, digest, previous, configured = '' } = inForce;
  const revision = revisionOf(textInForce(inForce));
  const text =
    running === null
      ? undefined
      : markup`<details><summary>Show the text <span class="soft">(digest ${digest})</span></summary><pre tabindex="0">${running}</pre></details>`;
  return markup`<section id="in-force" class="card" aria-live="polite" tabindex="-1">
    <div id="facts" data-initial="${initial}" data-revision="${revision}" data-previous="${revisionOf(previous?.text ?? configured)}" data-applied="${applied}" data-tag="${cardTag(inForce)}">
      <h2>Rules in force</h2>
      <p>${originOf(inForce)}</p>
      ${applied === '' || applied === revision ? progress(inForce, applied !== '') : replacedNotice}
      ${text}
      ${waysBack(inForce).map((way) => wayBack(way, inForce, mayChange))}
    </div>
  </section>`;
}

const replacedNotice = markup`<p class="callout warning">Other rules have come into force since your change.</p>`;

function originOf({ source, file }: RulesInForce): Html {
  if (source === 'cluster')
    return markup`Cluster-wide rules, applied at run time. They take precedence over the peers' files.`;
  if (file === undefined)
    return markup`None, so a call and its web requests may reach different instances. The draft begins as an example.`;
  return file.isPlugin
    ? markup`The plug-in <code>${file.path}</code>. You cannot edit it here, and applying an XML draft replaces it.`
    : markup`The file <code>${file.path}</code> of this peer.`;
}

function progress({ peers, odd, text }: RulesInForce, isApplied: boolean): Html | undefined {
  const awaited = peers.filter(({ hasRules }) => !hasRules).map(({ name }) => name);
  if (awaited.length > 0)
    return markup`<p class="callout neutral">Waiting for ${awaited.join(', ')} to load the rules. If this takes more than a few seconds, look at the overview and at their logs.<noscript> Reload this page to see the result.</noscript></p>`;
  if (odd.length > 0)
    return markup`<p class="callout critical">These peers have other ${text === null ? 'rule files or prefix tables' : 'prefix tables'} than the rest of the cluster: ${odd.join(', ')}.</p>`;
  if (!isApplied) return undefined;
  const who =
    peers.length === 1 ? 'The only running peer uses' : `All ${peers.length} running peers use`;
  return markup`<p class="callout ok">Applied. ${who} these rules.</p>`;
}

interface WayBack {
  readonly to: 'previous' | 'files';
  readonly label: string;
  readonly text: string;
}

function waysBack({ previous, text, configured = '' }: RulesInForce): WayBack[] {
  const ways: WayBack[] = [];
  if (typeof previous?.text === 'string')
    ways.push({ to: 'previous', label: 'the previous rules', text: previous.text });
  if (text !== null) ways.push({ to: 'files', label: "the peers' files", text: configured });
  return ways;
}

function wayBack({ to, label, text }: WayBack, inForce: RulesInForce, mayChange: boolean): Html {
  const replaced = textInForce(inForce);
  const form = markup`<form method="post" action="?tab=rules">
    <input type="hidden" name="base" value="${revisionOf(replaced)}" />
    <button name="back" value="${to}">Return to ${label}</button>
  </form>`;
  return markup`<details>
    <summary>${mayChange ? 'Go back to' : 'Compare with'} ${label}</summary>
    ${text === '' ? markup`<p class="callout warning">This peer has no rule file, so it would use no rules.</p>` : undefined}
    ${difference(replaced, text)}
    ${mayChange ? form : undefined}
  </details>`;
}
