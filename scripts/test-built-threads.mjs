/**
 * Makes servers that run inside a test process start their worker threads from the built release, if there is one. A
 * thread that loads the source takes about a second of CPU time to start. It is preloaded with `--import`.
 */
import { syncBuiltinESMExports } from 'node:module'
import { basename, join } from 'node:path'
import threads from 'node:worker_threads'

const SOURCE = new URL('../src/', import.meta.url).href
const program = process.env.HANSE_PROGRAM

if (program !== undefined) {
  threads.Worker = class extends threads.Worker {
    constructor(file, options) {
      const isSource = file instanceof URL && file.href.startsWith(SOURCE)
      super(isSource ? join(program, '../../lib/hanse', `${basename(file.pathname, '.ts')}.js`) : file, options)
    }
  }
  syncBuiltinESMExports()
}
