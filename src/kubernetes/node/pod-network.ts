/**
 * Finds the network namespace of a pod on this node. Requires the host PID namespace.
 *
 * The cgroup path of a pod's processes contains the pod's UID, with hyphens or underscores depending on the cgroup
 * driver.
 */
import { closeSync, fstatSync, openSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'

/** A network namespace, pinned by an open file descriptor. */
export interface PodNetworkNamespace {
  /** A file system path to the network namespace. Other processes can open this path too. */
  readonly path: string
  close(): void
}

/**
 * Opens a pod's network namespace; undefined if the pod has no running process.
 * @param uid - the pod's UID
 */
export function openPodNetworkNamespace(uid: string, processes = '/proc'): PodNetworkNamespace | undefined {
  const own = statSync(join(processes, 'self/ns/net')).ino
  const names = [uid, uid.replaceAll('-', '_')]
  const isOfPod = (pid: string): boolean => {
    const groups = textOf(join(processes, pid, 'cgroup'))
    return names.some((name) => groups.includes(`pod${name}`))
  }
  for (const pid of readdirSync(processes)) {
    if (!/^\d+$/.test(pid) || !isOfPod(pid)) continue
    const found = opened(join(processes, pid, 'ns/net'))
    if (found === undefined) continue
    // Check again that the process belongs to the pod, because the PID may have been reused. Never return the host's
    // network namespace.
    if (isOfPod(pid) && fstatSync(found).ino !== own) {
      return { path: join(processes, String(process.pid), 'fd', String(found)), close: () => closeSync(found) }
    }
    closeSync(found)
  }
  return undefined
}

/** Reads a process's file under /proc. Returns an empty string if the process has exited. */
function textOf(file: string): string {
  try {
    return readFileSync(file, 'latin1')
  } catch {
    return ''
  }
}

function opened(file: string): number | undefined {
  try {
    return openSync(file, 'r')
  } catch {
    return undefined
  }
}
