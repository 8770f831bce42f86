import type { ElementPosition } from '../rule-document.ts';
import type { Protocol } from '../variable.ts';
import type { Examples } from './examples.ts';

/** The section of a rule file in which mistakes are sought. */
export interface Section {
  readonly protocol: Protocol;
  readonly result: 'routing key' | 'pool';
  readonly examples: Examples;
  /** Records a warning, unless its element already has one. */
  readonly warn: (position: ElementPosition, text: string) => void;
}
