export { ownLevel } from '../features.ts';
export {
  announcedMember,
  announcementTags,
  fitTags,
  instanceNameOf,
  readAnnouncement,
  traitsOf,
  type AnnouncedMember,
  type Announcement,
  type InstanceStatus,
  type WebServer,
} from './announcement.ts';
export { isOptionalHttpServer, isOptionalPool } from './optional-pools.ts';
export { isAlone, peerByHash, peersOf, processesOf } from './peers.ts';
export { viewOfPool } from './pool-view.ts';
export { workersOf, HttpWorkerChooser } from './workers.ts';
export { ViewKeeper } from './view-keeper.ts';
export { sessionKeeperIn } from './session-keepers.ts';
export { jvmRoutesOf, converging, viewOf } from './build-view.ts';
export {
  hostsWithoutKeepalived,
  isLiving,
  livingPeers,
  memberStatus,
  type LivingPeer,
} from './members.ts';
export {
  acceptsNewSessions,
  disputedUntil,
  mayServe,
  ringsFor,
  ringsWithout,
  type ClusterView,
  type InstanceView,
  type PastRing,
} from './view.ts';
