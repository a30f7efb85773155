/**
 * The kernel version that Envoy reports to the xDS server, which then sends only socket options that the kernel knows.
 */
import { release } from 'node:os'

/** A version that every host with Envoy has reached. */
export const ANY_LINUX = '3.0'

/** Returns this host's version, such as `6.8`; undefined on another operating system. */
export const linuxVersion = (): string | undefined =>
  process.platform === 'linux' ? /^\d+\.\d+/.exec(release())?.[0] : undefined
