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
export { viewOfPool } from './pool-view.ts';
export { workersOf, HttpWorkerChooser } from './workers.ts';
export { ViewKeeper } from './view-keeper.ts';
export {
  acceptsNewSessions,
  disputedUntil,
  hostsWithoutKeepalived,
  isLiving,
  livingPeers,
  jvmRoutesOf,
  mayServe,
  memberStatus,
  ringsFor,
  ringsWithout,
  converging,
  viewOf,
  type ClusterView,
  type LivingPeer,
  type InstanceView,
  type PastRing,
} from './view.ts';
