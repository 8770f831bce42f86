import { createMessenger, type Messenger } from '../../../cluster/messages/index.ts';
import type { ClusterView } from '../../../cluster/view/index.ts';
import { instanceOf, type Config } from '../../config/index.ts';
import type { World } from '../world.ts';
import type { Parts } from './parts.ts';
import type { Reactions } from './reactions.ts';

/** The parts that an earlier part queries. They do not exist yet when that part is built, so only a callback may read them. */
export type LaterParts = { readonly [Name in LaterName]: () => Parts[Name] };
type LaterName = 'membership' | 'tracker' | 'audit' | 'availability' | 'life';

/** What the constructor of `ClusterNode` gives to each function in this folder, besides the earlier parts that it needs. */
export interface Common extends Pick<World, 'clock' | 'counters' | 'log'> {
  readonly config: Config;
  readonly world: World;
  readonly instance: string;
  readonly links: () => World['links'];
  readonly messenger: Messenger;
  readonly view: () => ClusterView;
  readonly hasJoined: () => boolean;
  /** Whether the rules or a routing script may give a request a routing key. */
  readonly hasRules: () => boolean;
  readonly later: LaterParts;
  readonly reactions: Reactions;
}

export function commonOf(
  given: Pick<Common, 'config' | 'world' | 'view' | 'later' | 'reactions'>,
): Common {
  const { config, world, view, later } = given;
  const { clock, counters, log } = world;
  const links = (): World['links'] => world.links;
  return {
    ...{ ...given, clock, counters, log, links },
    instance: instanceOf(config),
    messenger: createMessenger(links, () => view().level),
    hasJoined: () => later.life().hasJoined,
    hasRules: () => world.rules.keys.hasRules || config.rules.script !== undefined,
  };
}
