/**
 * The socket at which readers reach the main thread: in a directory that only this user may enter. One without a file is open to every
 * program in the network namespace, which could take all places in the line before it.
 */
import { mkdirSync, mkdtempSync, rmdirSync } from 'node:fs'
import type { Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { listenOnSocket } from '#net'

const OWNER_ONLY = 0o700

export interface PrivateSocket {
  readonly path: string
  /** Removes the directory, once the server is closed, which removes the socket. */
  remove(): void
}

/**
 * Resolves when `server` listens in a directory of its own under `parent`, or else under the temporary one: not every file system has
 * sockets, and their paths are short.
 *
 * @throws SOCKET_FAILED; what the system says of the temporary directory
 */
export async function listenPrivately(server: Server, parent: string): Promise<PrivateSocket> {
  try {
    const directory = join(parent, 'readers')
    // What a server left that was killed is used again.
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
      // There is the socket of another server.
    }
  }
  try {
    await listenOnSocket(server, { path })
  } catch (error) {
    remove()
    throw error
  }
  return { path, remove }
}
