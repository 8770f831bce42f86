import { describe } from 'node:test';
import { overloadScenarios } from './scenarios.ts';

// Each peer sees only a fiftieth of a server's load, so the peers must share their windows.
describe('overload of 50 peers with 3 remote servers', () => {
  overloadScenarios(
    { peers: 50, remoteServers: 3, callsPerSecond: 20 },
    { runCount: 3, challengedTwiceMax: 1 },
  );
});
