/**
 * Decides which files of a suite share a process. Loading the source takes two to four seconds of CPU time, which is
 * more than many files need for their tests.
 */
import { LONG_TESTS } from './long-tests.mjs'
import { SLOW_IN_SOURCE } from './node-tests.mjs'

/** Three end-to-end files keep two cores busy. */
export const PROCESSES = 3

const SHARING_FOLDERS = /^(?:src\/(?=.*\.test\.ts$)|test\/(?:e2e-agent|e2e-local|servers|compat|etcd|releases)\/)/
/** Limits the heap. */
const FILES_PER_PROCESS = 12
/** These measure their own process, depend on what it has loaded, or run for minutes. */
const ALONE = [
  ...LONG_TESTS,
  ...SLOW_IN_SOURCE,
  'test/e2e-agent/check-tls.test.ts',
  'test/etcd/histories.test.ts',
  'test/servers/grpc-loading.test.ts',
]

/** @param {string[]} files @returns {string[][]} the files of each process */
export function processesOf(files) {
  const sharing = files.filter((file) => SHARING_FOLDERS.test(file) && !ALONE.includes(file))
  const groups = files.filter((file) => !sharing.includes(file)).map((file) => [file])
  const folderOf = (file) => SHARING_FOLDERS.exec(file)[0]
  for (const folder of new Set(sharing.map(folderOf))) {
    const left = sharing.filter((file) => folderOf(file) === folder)
    while (left.length > 0) groups.push(left.splice(0, FILES_PER_PROCESS))
  }
  return groups
}

/** Deals out files in turn. Neighbouring files take similar times, so the processes end at about the same time. */
export const balanced = (files, processes) =>
  Array.from({ length: processes }, (_, turn) => files.filter((_, at) => at % processes === turn))
