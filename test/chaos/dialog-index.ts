import type { Dialog } from '../sim/site/strict-agent.ts';

interface Index {
  readonly byCallId: Map<string, Dialog[]>;
  size: number;
}

const indexes = new WeakMap<readonly Dialog[], Index>();

/** Returns the dialogs with a Call-ID from a list that only grows. A scan for each call would take quadratic time. */
export function withCallId(dialogs: readonly Dialog[], callId: string): readonly Dialog[] {
  let index = indexes.get(dialogs);
  if (index === undefined) indexes.set(dialogs, (index = { byCallId: new Map(), size: 0 }));
  const { byCallId } = index;
  while (index.size < dialogs.length) {
    const dialog = dialogs[index.size++]!;
    byCallId.set(dialog.callId, [...(byCallId.get(dialog.callId) ?? []), dialog]);
  }
  return byCallId.get(callId) ?? [];
}
