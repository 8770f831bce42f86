import type { TracedPeer } from '../../../observability/diagnostics/trace/index.ts';
import { callFlows, type CallFlow, type FlowStep } from '../ladder.ts';
import { markup, type Html } from './html.ts';

/*
 * Draws traced requests as sequence diagrams, one for each call or HTTP client. Clients are on the left, the ingress
 * peers in the middle, and the instances on the right. The diagram is HTML and not SVG, so that long names wrap.
 */

interface Lane {
  readonly role: 'client' | 'peer' | 'instance';
  readonly name: string;
}

export function sequenceDiagrams(peers: readonly TracedPeer[]): Html {
  const { flows, notices } = callFlows(peers);
  return markup`${notices.map((notice) => markup`<p class="notice">${notice}</p>`)}${flows.map(diagram)}`;
}

function diagram({ title, steps }: CallFlow): Html {
  const lanes = lanesOf(steps);
  const heads = lanes.map(
    ({ role, name }) => markup`<b>${breakable(name)}<small>${role}</small></b>`,
  );
  return markup`<figure class="sequence" style="--lanes:${lanes.length}">
    <figcaption>${title}</figcaption>
    <div class="step"><span></span><div class="heads">${heads}</div></div>
    ${steps.map((step) => stepRow(step, lanes))}
  </figure>`;
}

/** Lets a narrow column break an address before its port, so that it does not break inside a number. */
function breakable(name: string): Html {
  const at = name.lastIndexOf(':');
  return at < 0 ? markup`${name}` : markup`${name.slice(0, at)}<wbr />${name.slice(at)}`;
}

function lanesOf(steps: readonly FlowStep[]): readonly Lane[] {
  const clients = new Set(steps.map((step) => (step.isOutbound ? step.target : step.source)));
  const instances = new Set(steps.map((step) => (step.isOutbound ? step.source : step.target)));
  const lanes = (role: Lane['role'], names: Iterable<string>): Lane[] =>
    [...names].filter((name) => name !== '').map((name) => ({ role, name }));
  return [
    ...lanes('client', clients),
    ...lanes('peer', new Set(steps.map(({ peer }) => peer))),
    ...lanes('instance', instances),
  ];
}

function stepRow(step: FlowStep, lanes: readonly Lane[]): Html {
  const { time, label, note, isRequest, isOutbound, isFailure } = step;
  const indexOf = (role: Lane['role'], name: string): number =>
    lanes.findIndex((lane) => lane.role === role && lane.name === name);
  const path = [
    indexOf(isOutbound ? 'instance' : 'client', step.source),
    indexOf('peer', step.peer),
    indexOf(isOutbound ? 'client' : 'instance', step.target),
  ].filter((index) => index >= 0);
  if (!isRequest) path.reverse();
  const arrows = path.slice(1).map((to, at) => {
    const from = path[at]!;
    const place = `--from:${Math.min(from, to)};--span:${Math.abs(to - from)}`;
    return markup`<span class="arrow ${to > from ? 'right' : 'left'}" style="${place}">${label}</span>`;
  });
  return markup`<div class="step${isRequest ? '' : ' response'}${isFailure ? ' failure' : ''}">
    <time>${time}</time><div class="lanes">${arrows}</div><p>${note}</p>
  </div>`;
}
