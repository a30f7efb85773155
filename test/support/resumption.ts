/**
 * Checks whether a TLS server allows session resumption, which lets a client skip presenting its certificate again.
 */
import { once } from 'node:events'
import { type ConnectionOptions, connect } from 'node:tls'

/** Connects twice, and tries to resume the first session on the second connection. */
export async function isResumed(options: ConnectionOptions): Promise<boolean> {
  const first = connect(options)
  const [session]: Buffer[] = await once(first, 'session')
  first.destroy()
  const second = connect({ ...options, ...(session && { session }) })
  await once(second, 'secureConnect')
  const isReused = second.isSessionReused()
  second.destroy()
  return isReused
}
