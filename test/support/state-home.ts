/*
 * Importing this file gives the peers that this process starts a temporary place for their default data folders. Tests
 * and benchmarks then neither write into the user's home folder nor see the state of an earlier run.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const folder = mkdtempSync(join(tmpdir(), 'sailring-state-'));
process.env['XDG_STATE_HOME'] = folder;
delete process.env['STATE_DIRECTORY'];
process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));
