/**
 * Listens on Unix sockets. The socket file is recreated at each start with the configured owner and mode.
 *
 * An existing file is removed only if it is a stale socket. A socket that still accepts connections, or a file that is
 * not a socket, is never removed.
 */

import { once } from 'node:events'
import { chmodSync, chownSync, lstatSync, rmSync } from 'node:fs'
import { connect, type Server } from 'node:net'
import { errorCodeOf, errorMessageOf } from '#base'
import { netError } from './errors.ts'

/** The accept backlog. */
const BACKLOG = 1024

/** A Unix socket file: its path, and an optional mode and owner. */
export interface SocketFile {
  readonly path: string
  /** Permission bits. */
  readonly mode?: number
  readonly userId?: number
  readonly groupId?: number
}

function failure(path: string, reason: string, cause?: unknown): Error {
  return netError('SOCKET_FAILED', { path, reason }, cause)
}

/** Resolves when `server` is listening and the file has its owner and mode. @throws SOCKET_FAILED */
export async function listenOnUnixSocket(server: Server, file: SocketFile): Promise<void> {
  const { path } = file
  await removeStaleSocket(path)
  try {
    server.listen({ path, backlog: BACKLOG })
    await once(server, 'listening')
  } catch (error) {
    throw failure(path, errorMessageOf(error), error)
  }
  try {
    setOwnership(file)
  } catch (error) {
    server.close()
    throw failure(path, errorMessageOf(error), error)
  }
}

/** Removes a stale socket file. @throws SOCKET_FAILED */
async function removeStaleSocket(path: string): Promise<void> {
  const found = lstatSync(path, { throwIfNoEntry: false })
  if (found === undefined) return
  if (!found.isSocket()) throw failure(path, 'the path exists and is not a socket')
  if (await isInUse(path)) throw failure(path, 'it is in use')
  rmSync(path, { force: true })
}

function isInUse(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path)
    const settle = (inUse: boolean) => {
      socket.destroy()
      resolve(inUse)
    }
    socket.once('connect', () => settle(true))
    // A socket that this user cannot open, or whose backlog is full, counts as in use.
    socket.once('error', (error) => settle(!['ECONNREFUSED', 'ENOENT'].includes(errorCodeOf(error) ?? '')))
  })
}

/**
 * Sets the socket file's owner and mode. The mode is set last, so that no one can connect before the owner is correct.
 */
function setOwnership({ path, mode, userId = -1, groupId = -1 }: SocketFile): void {
  if (userId !== -1 || groupId !== -1) chownSync(path, userId, groupId)
  if (mode !== undefined) chmodSync(path, mode)
}
