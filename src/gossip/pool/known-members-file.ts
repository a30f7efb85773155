/**
 * Persists a pool's known members (the Serf snapshot): lines are appended every half second, and the file is compacted
 * when it has grown.
 *
 * A disk failure only affects this file, never the pool: errors go to `onError` and writing continues.
 *
 * Source: docs/protocol/gossip.md §14.
 */
import { appendFile, mkdir, readFile, rename, stat, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { type Clock, errorCodeOf, type Timer } from '#base'
import { KnownMembers } from './known-members.ts'

const FLUSH_AFTER_MS = 500
const MIN_COMPACT_BYTES = 128 * 1024
const BYTES_PER_NODE = 128
/** Maximum size of a members file; a larger file is ignored. Files written by Hanse stay far below this size. */
const MAX_FILE_BYTES = 64 * 1024 * 1024

/** Returns the path of a pool's members file. */
export function knownMembersPath(dataDir: string, pool: 'lan' | 'wan'): string {
  return join(dataDir, 'serf', `${pool === 'lan' ? 'local' : 'remote'}.snapshot`)
}

/** Reads a members file without creating anything. A missing file is treated as empty. */
async function readKnownMembers(
  path: string,
  options: { rejoinAfterLeave: boolean },
): Promise<{ state: KnownMembers; bytes: number }> {
  const state = new KnownMembers(options)
  let bytes = 0
  try {
    bytes = (await stat(path)).size
    if (bytes <= MAX_FILE_BYTES) state.replay(await readFile(path, 'utf8'))
  } catch (thrown) {
    if (errorCodeOf(thrown) !== 'ENOENT') throw thrown
  }
  return { state, bytes }
}

/** One pool's members file, and the state loaded from it at startup. */
export class KnownMembersFile {
  readonly state: KnownMembers
  readonly #path: string
  readonly #onError: (thrown: unknown) => void
  #pending: string[] = []
  #bytes: number
  #writing: Promise<void> = Promise.resolve()
  readonly #clock: Clock
  #timer: Timer | undefined

  private constructor(path: string, state: KnownMembers, bytes: number, dependencies: Dependencies) {
    this.#path = path
    this.state = state
    this.#bytes = bytes
    this.#onError = dependencies.onError
    this.#clock = dependencies.clock
  }

  /** Loads the file. A missing file is treated as empty. */
  static async open(
    path: string,
    options: { rejoinAfterLeave: boolean },
    dependencies: Dependencies,
  ): Promise<KnownMembersFile> {
    await mkdir(dirname(path), { recursive: true, mode: 0o700 })
    const { state, bytes } = await readKnownMembers(path, options)
    return new KnownMembersFile(path, state, bytes, dependencies)
  }

  record(line: string): void {
    // Replace line breaks, because a line break in a node name could inject lines into the file.
    const clean = line.replaceAll(/[\r\n]/g, ' ')
    this.state.apply(clean)
    this.#pending.push(clean)
    this.#timer ??= this.#clock.after(FLUSH_AFTER_MS, () => void this.flush())
  }

  /** Writes the pending lines. */
  flush(): Promise<void> {
    this.#timer?.cancel()
    this.#timer = undefined
    if (this.#pending.length > 0) {
      const text = `${this.#pending.join('\n')}\n`
      this.#pending = []
      this.#writing = this.#writing.then(() => this.#write(text)).catch(this.#onError)
    }
    return this.#writing
  }

  async #write(text: string): Promise<void> {
    this.#bytes += Buffer.byteLength(text)
    if (this.#bytes <= Math.max(MIN_COMPACT_BYTES, 2 * BYTES_PER_NODE * this.state.alive.size)) {
      await appendFile(this.#path, text, { mode: 0o600 })
      return
    }
    const compact = this.state.compact()
    await writeFile(`${this.#path}.compact`, compact, { mode: 0o600 })
    await rename(`${this.#path}.compact`, this.#path)
    this.#bytes = Buffer.byteLength(compact)
  }

  async close(): Promise<void> {
    await this.flush()
  }
}

interface Dependencies {
  readonly clock: Clock
  readonly onError: (thrown: unknown) => void
}
