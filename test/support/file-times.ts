/**
 * Loaded into the process of every test file (`--import`). When the process ends, it appends its wall time and processor
 * time to the file that `run-tests.ts` names. The processor time includes the programs that have ended before it.
 */
import { appendFileSync, existsSync, readFileSync } from 'node:fs';

export interface FileTime {
  readonly file: string;
  readonly wallSeconds: number;
  readonly processorSeconds: number;
  /** The times of the tests of each file in a shared process. Only the process's own time includes the loading. */
  readonly parts?: readonly FileTime[];
}

/** Linux reports times in ticks of 10 ms; see `cutime` and `cstime` in proc_pid_stat(5). Other systems report none. */
function secondsOfChildren(): number {
  if (!existsSync('/proc/self/stat')) return 0;
  const stat = readFileSync('/proc/self/stat', 'utf8');
  const fieldsFromState = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fieldsFromState[13]) + Number(fieldsFromState[14])) / 100;
}

function timeSoFar(): Omit<FileTime, 'file'> {
  const { user, system } = process.cpuUsage();
  return {
    wallSeconds: process.uptime(),
    processorSeconds: (user + system) / 1e6 + secondsOfChildren(),
  };
}

const starts: FileTime[] = [];

/** Charges the time from now on to one file of a shared process. */
export function startTiming(file: string): void {
  starts.push({ file, ...timeSoFar() });
}

const log = process.env['SAILRING_TEST_TIMES'];

// The runner itself loads this file, too.
if (log !== undefined && process.env['NODE_TEST_CONTEXT'] !== undefined) {
  process.on('exit', () => {
    const total = timeSoFar();
    const parts = starts.map((start, at) => {
      const end = starts[at + 1] ?? total;
      return {
        file: start.file,
        wallSeconds: end.wallSeconds - start.wallSeconds,
        processorSeconds: end.processorSeconds - start.processorSeconds,
      };
    });
    const time: FileTime = { file: process.argv[1]!, ...total, ...(parts.length > 0 && { parts }) };
    appendFileSync(log, `${JSON.stringify(time)}\n`);
  });
}
