/**
 * The Unix socket through which worker threads reach the main thread, in a directory that only this user can access. An
 * abstract socket would be open to every process in the network namespace, any of which could fill its accept queue.
 */
import { mkdirSync, mkdtempSync, rmdirSync } from 'node:fs'
import type { Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { listenOnUnixSocket } from '#net'

const OWNER_ONLY = 0o700

export interface PrivateSocket {
  readonly path: string
  /** Removes the socket's directory. Close the server first, because closing it removes the socket file. */
  remove(): void
}

/**
 * Listens in a private directory under `parent`. Falls back to the temporary directory, because not every file system
 * supports sockets and socket paths must be short.
 *
 * @throws SOCKET_FAILED; system errors about the temporary directory
 */
export async function listenOnPrivateSocket(server: Server, parent: string): Promise<PrivateSocket> {
  try {
    const directory = join(parent, 'readers')
    // Reuse the directory left by a server that was killed.
    mkdirSync(directory, { recursive: true, mode: OWNER_ONLY })
    return await listenIn(directory, server)
  } catch {
    return listenIn(mkdtempSync(join(tmpdir(), 'hanse-readers-')), server)
  }
}

async function listenIn(directory: string, server: Server): Promise<PrivateSocket> {
  const path = join(directory, 'socket')
  const remove = () => {
    try {
      rmdirSync(directory)
    } catch {
      // The directory cannot be removed because it contains another server's socket.
    }
  }
  try {
    await listenOnUnixSocket(server, { path })
  } catch (error) {
    remove()
    throw error
  }
  return { path, remove }
}
