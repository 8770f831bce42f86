import { answerOf, type MessageDispatcher } from '../../cluster/messages/index.ts';
import type { Pipeline } from '../../proxy/sip-proxy/pipeline.ts';

/** Subscribes the pipeline, which is undefined until the SIP listeners are bound, to its messages from other peers. */
export function subscribePipeline(
  dispatcher: MessageDispatcher,
  pipeline: () => Pipeline | undefined,
): void {
  dispatcher.on('directory-entry', (entry) => {
    if (pipeline()?.transactions.diverted.isOutdated(entry) === true) return;
    pipeline()?.directory.store(entry.transaction, entry.assignment);
  });
  dispatcher.on('invite-diverted', (message) =>
    pipeline()?.transactions.diverted.announced(message),
  );
  dispatcher.on('invite-conflict', (message) =>
    pipeline()?.transactions.diverted.conflict(message),
  );
  dispatcher.on('invite-responded', ({ branch }) =>
    pipeline()?.transactions.respondedElsewhere(branch),
  );
  dispatcher.answer('find-transaction', ({ transaction, proposed }) =>
    pipeline()?.directory.answer(transaction, proposed),
  );
  dispatcher.answer('find-call', ({ call }) => answerOf(pipeline()?.searcher.instanceOfCall(call)));
  dispatcher.answer('find-invite', ({ call, invite }) =>
    answerOf(pipeline()?.searcher.instanceOfInvite(call, invite)),
  );
  dispatcher.answer('find-dialog', ({ call, dialog }) =>
    answerOf(pipeline()?.options.tracked.instanceOfDialog(call, dialog)),
  );
  dispatcher.answer('find-key', ({ digest }) =>
    answerOf(pipeline()?.searcher.instanceOfKey(digest), digest),
  );
  dispatcher.answer('find-relayed', ({ instance, digest }) =>
    answerOf(
      pipeline()?.searcher.relayedKeys.has(instance, digest) === true ? instance : undefined,
    ),
  );
  dispatcher.answer('move-key', (query) =>
    answerOf(pipeline()?.keyMoves.objects(query) === true ? query.instance : undefined),
  );
  // The `Answer` frame has no boolean, so any assignment means yes.
  for (const kind of [
    'cancel-forwarded',
    'claim-forwarded',
    'find-response',
    'call-moved',
  ] as const) {
    dispatcher.answer(kind, (query) =>
      pipeline()?.transactions.answerPeer(query) === true ? answerOf('yes') : undefined,
    );
  }
}
