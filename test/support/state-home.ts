/*
 * Importing this file gives the peers that this process starts a temporary place for their default data folders. Tests
 * and benchmarks then neither write into the user's home folder nor see the state of an earlier run.
 */
import { randomUUID } from 'node:crypto';
import { existsSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

// The first peer creates the folder. A process that `sailring check` has confined inherits this import, and may not write.
const folder = join(tmpdir(), `sailring-state-${randomUUID()}`);
process.env['XDG_STATE_HOME'] = folder;
delete process.env['STATE_DIRECTORY'];
process.on('exit', () => {
  if (existsSync(folder)) rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
});
