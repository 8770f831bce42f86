/**
 * Loaded into the process of every test file (`--import`). When the process ends, it appends its wall time and processor
 * time to the file that `run-tests.ts` names. The processor time includes the programs that have ended before it.
 */
import { appendFileSync, existsSync, readFileSync } from 'node:fs';

export interface FileTime {
  readonly file: string;
  readonly wallSeconds: number;
  readonly processorSeconds: number;
}

/** Linux reports times in ticks of 10 ms; see `cutime` and `cstime` in proc_pid_stat(5). Other systems report none. */
function secondsOfChildren(): number {
  if (!existsSync('/proc/self/stat')) return 0;
  const stat = readFileSync('/proc/self/stat', 'utf8');
  const fieldsFromState = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fieldsFromState[13]) + Number(fieldsFromState[14])) / 100;
}

const log = process.env['SAILRING_TEST_TIMES'];

// The runner itself loads this file, too.
if (log !== undefined && process.env['NODE_TEST_CONTEXT'] !== undefined) {
  process.on('exit', () => {
    const { user, system } = process.cpuUsage();
    const time: FileTime = {
      file: process.argv[1]!,
      wallSeconds: process.uptime(),
      processorSeconds: (user + system) / 1e6 + secondsOfChildren(),
    };
    appendFileSync(log, `${JSON.stringify(time)}\n`);
  });
}
