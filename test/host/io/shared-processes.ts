/*
 * Groups the quick suite's files in `test/host/io/` into processes, because most of them take longer to load than to run.
 * The idle clock replaces the timers of its whole process, so only files with the same clock share one.
 */

/** These files spend seconds waiting, so they are split by folder into processes that run at the same time. */
const idleClockFolders = [/^test\/host\/io\/http\//u, /^test\/host\/io\/(?:link|upstream-http)\//u];

/** Other files would disturb one that measures its process or changes how the source loads. */
const needsOwnProcess = /memoryUsage|memory\.ts'|getActiveResourcesInfo|'node:v8'|await import\(/u;
/** A hook outside any suite runs around the tests of all files. `stopAgents` does nothing if there is no agent. */
const hasGlobalHook = /^(?:before|after)Each\((?!stopAgents\))/mu;

function processOf(file: string, text: string): string {
  if (needsOwnProcess.test(text) || hasGlobalHook.test(text)) return file;
  if (!text.includes('useIdleClock(')) return 'real clock';
  if (text.includes('useIdleClock({ isFast: true })')) return 'fast idle clock';
  return `idle clock ${idleClockFolders.findIndex((folders) => folders.test(file))}`;
}

/** Returns the lists of files that share a process. Files outside `test/host/io/` and files that run alone are left out. */
export function shareIoProcesses(
  files: readonly string[],
  textOf: (file: string) => string,
): string[][] {
  const ofIo = files.filter((file) => file.startsWith('test/host/io/'));
  const processes = Map.groupBy(ofIo, (file) => processOf(file, textOf(file)));
  return [...processes.values()].filter((list) => list.length > 1);
}
