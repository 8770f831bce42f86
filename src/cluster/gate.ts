/** The precedence of a new session at an overloaded instance, in ascending order. */
export type Precedence = 'background' | 'normal' | 'favoured' | 'urgent';

/** How full a window is. Each step shuts out one more precedence. */
export const fullness = { roomy: 0, halfFull: 1, full: 2, overfull: 3, closed: 4 } as const;

/** The verdict of a window (overload/sip-window.ts) on new sessions. It is small, so that other peers can be sent it and apply it. */
export interface Gate {
  /** The number of requests that may wait; Infinity while the instance is not overloaded. */
  readonly size: number;
  /** A value of {@link fullness}. */
  readonly fullness: number;
  /** The abbreviated routing keys that make up a large share of the recent sessions. */
  readonly hotKeys: readonly string[];
  /** Whether the instance has lately rejected every session, as one does that is shutting down. */
  readonly isRejectingAll: boolean;
  /** Whether the excess may still be a burst, so that a session without room waits for it and is not rejected. */
  readonly isBurst?: true;
}

export const openGate: Gate = {
  size: Infinity,
  fullness: fullness.roomy,
  hotKeys: [],
  isRejectingAll: false,
};

/**
 * Returns the precedence of a session at a gate. If hot routing keys fill the window, all other sessions are favoured.
 * @param key the abbreviated routing key, or '' if no rule gave one
 */
export function precedenceAt({ hotKeys }: Gate, precedence: Precedence, key: string): Precedence {
  const isBystander = hotKeys.length > 0 && !hotKeys.includes(key);
  return precedence === 'normal' && isBystander ? 'favoured' : precedence;
}

const shutOutAt: Readonly<Record<Precedence, number>> = {
  background: fullness.halfFull,
  normal: fullness.full,
  favoured: fullness.overfull,
  urgent: fullness.closed,
};

/** Whether a new session may be sent. */
export function admits(gate: Gate, precedence: Precedence, key = ''): boolean {
  return gate.fullness < shutOutAt[precedenceAt(gate, precedence, key)];
}
