/**
 * A loopback address that neither accepts nor refuses connections, like a host that is down.
 */
import { connect } from 'node:net'
import type { Programs } from './programs.ts'

/** Occupies the address. @returns a function that releases it */
export async function silence(programs: Programs, host: string, port: number): Promise<() => Promise<unknown>> {
  const program = `require('node:net').createServer().listen({ host: '${host}', port: ${port}, backlog: 1 }, () => {
    require('node:fs').writeSync(1, 'listens')
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 120_000)
    process.exit()
  })`
  const holder = programs.start(`black hole at ${host}`, [process.execPath, '-e', program])
  await holder.says('listens')
  // Fill the listen backlog, so that the kernel ignores further connection attempts.
  const waiting = Array.from({ length: 4 }, () => connect({ host, port }).on('error', () => {}))
  return () => {
    for (const socket of waiting) socket.destroy()
    return holder.stop('SIGKILL')
  }
}
