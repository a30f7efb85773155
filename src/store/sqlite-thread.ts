/**
 * Entry point of the SQLite worker thread, which keeps disk I/O from blocking the main thread.
 */
import { flushCompileCache } from 'node:module'
import { parentPort, workerData } from 'node:worker_threads'
import { serveDatabase } from './sqlite-server.ts'

if (!parentPort) throw new Error('sqlite-thread must be started as a worker thread by the SQLite engine')
serveDatabase(parentPort, workerData)
// Flush the V8 compile cache now, so that other Hanse servers started while this process is running can reuse the
// thread's compiled code.
flushCompileCache()
