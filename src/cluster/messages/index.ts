export { MessageDispatcher } from './dispatcher.ts';
export type * from './messages.ts';
export { createMessenger, type MessageLinks, type PeerAsk } from './messenger.ts';
export {
  answerOf,
  keyStateAnswer,
  keyStateOf,
  runnerAnswer,
  runnerOf,
  trunkVerdictAnswer,
  trunkVerdictOf,
} from './queries.ts';
export { PeerRequest, rejectRequest, type RequestLinks } from './requests.ts';
