import type {
  ClusterEvent,
  InstanceOverview,
  Overview,
} from '../../../observability/status/shape.ts';
import { banner, severityWords } from './banner.ts';
import { charts } from './charts.ts';
import { duration } from './format.ts';
import { markup, type Html } from './html.ts';
import { tables } from './tables.ts';

/** A cluster with more instances than this also gets a map, because its table does not fit on one screen. */
const instancesWithoutMapMax = 8;

/** Renders the overview. The browser script fetches this part again and again, and patches the page with it. */
export function livePart(overview: Overview, mayChange: boolean): Html {
  const { cluster, peer, severity, events = [], atUnixMs } = overview;
  return markup`<div id="live" data-peer="${peer}" data-title="${severityWords[severity]}: ${cluster} – Sailring">
    ${banner(overview)}
    ${charts(overview)}
    <div class="columns">
      <div>
        <div>${instanceMap(overview)}</div>
        ${tables(overview, mayChange)}
      </div>
      <section class="card events">
        <h2>Recent events</h2>
        ${events.length === 0 ? markup`<p class="soft">Joins, failures, drains and rule changes appear here.</p>` : undefined}
        <ol>${events.map((event) => eventItem(event, atUnixMs))}</ol>
      </section>
    </div>
  </div>`;
}

/** Renders the banner that the browser script shows in place of the cluster's state while the peer does not respond. */
export function lostBanner(): Html {
  return markup`<section id="lost" class="banner lost" role="alert" hidden>
    <svg viewBox="0 0 24 24" aria-hidden="true"><circle cx="12" cy="12" r="11" /><path d="M9 9.5a3 3 0 1 1 3 3v1.2M12 17.3v.2" /></svg>
    <div><p class="verdict">State unknown</p><h1></h1><p id="lost-advice"></p></div>
  </section>`;
}

function instanceMap({ instances }: Overview): Html | undefined {
  if (instances.length <= instancesWithoutMapMax) return undefined;
  const pools = [...Map.groupBy(instances, ({ pool }) => pool)].map(
    ([pool, members]) => markup`<div><h2>Pool ${pool}</h2><p>${members.map(tile)}</p></div>`,
  );
  return markup`<section class="card map">${pools}</section>`;
}

function tile({ name, state, severity }: InstanceOverview): Html {
  const tone = severity === 'ok' && state !== 'up' ? 'neutral' : severity;
  return markup`<i class="${tone}" title="${name}: ${state}"></i>`;
}

function eventItem({ atUnixMs, severity, kind, text }: ClusterEvent, nowUnixMs: number): Html {
  const at = new Date(atUnixMs).toISOString();
  const tone = severity === 'ok' && kind !== 'recovery' && kind !== 'join' ? 'neutral' : severity;
  return markup`<li class="${tone}">${text}<time datetime="${at}" title="${at}">${duration(nowUnixMs - atUnixMs)} ago</time></li>`;
}
