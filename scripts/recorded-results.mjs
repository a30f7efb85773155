/**
 * The last result and the duration of each test, in `.ci/results/`. The files are committed, so that `.ci/long` can go on
 * in any clone. Each test has one line, so that Git can merge the results of several machines.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { root } from './processes.mjs'

const FOLDER = '.ci/results'
const HEADER = 'test\tresult\tseconds\tcommit\tended'
const UNCOMMITTED = '+'

/** @typedef {{ isPassed: boolean, seconds: number, commit: string, ended: string }} Recorded */

/** Names the tested code: the last commit that changed more than the results, with a mark if files differ from it. */
function testedCommit(checkout) {
  const git = (...args) =>
    spawnSync('git', [...args, '--', '.', `:!${FOLDER}`], { cwd: checkout, encoding: 'utf8' }).stdout?.trim()
  // A source archive has no commits.
  const commit = git('log', '-1', '--no-show-signature', '--format=%H')?.slice(0, 9) ?? ''
  return commit === '' || git('status', '--porcelain') ? commit + UNCOMMITTED : commit
}

export class Results {
  #file
  #checkout
  #commit
  #tests = new Map()

  /** @param {'short' | 'long'} form - with HANSE_LONG=1, many tests take much longer */
  constructor(form, checkout = root) {
    this.#file = join(checkout, FOLDER, `${form}.tsv`)
    this.#checkout = checkout
    this.#commit = testedCommit(checkout)
    this.reload()
  }

  /** Reads what another process has recorded. */
  reload() {
    const lines = existsSync(this.#file) ? readFileSync(this.#file, 'utf8').split(/\r?\n/) : []
    this.#tests.clear()
    for (const [at, line] of lines.entries()) {
      if (line === '' || line === HEADER) continue
      const [, name, result, seconds, commit, ended] = /^(\S+)\t(passed|failed)\t(\d+)\t(\S+)\t(\S+)$/.exec(line) ?? []
      if (name === undefined) throw new Error(`${this.#file}:${at + 1}: invalid result; delete the line`)
      this.#tests.set(name, { isPassed: result === 'passed', seconds: Number(seconds), commit, ended })
    }
  }

  /** @returns {Recorded | undefined} */
  of(name) {
    return this.#tests.get(name)
  }

  /** Whether a test has passed with the code of this checkout. */
  isCurrent(name) {
    const { isPassed, commit } = this.of(name) ?? {}
    return isPassed === true && commit === this.#commit && !commit.endsWith(UNCOMMITTED)
  }

  /** Saves a result at once, because a run can be cut off. */
  record(name, isPassed, seconds) {
    this.reload()
    const ended = new Date().toISOString().replace(/\.\d+/, '')
    // A test that fails early says little about its duration.
    const longest = Math.ceil(Math.max(seconds, isPassed ? 0 : (this.of(name)?.seconds ?? 0)))
    const isEdited = !this.#commit.endsWith(UNCOMMITTED) && testedCommit(this.#checkout) !== this.#commit
    this.#tests.set(name, { isPassed, seconds: longest, commit: this.#commit + (isEdited ? UNCOMMITTED : ''), ended })
    this.#save()
  }

  /** Forgets the tests that no longer exist. @param {string[]} names */
  keepOnly(names) {
    for (const name of this.#tests.keys()) if (!names.includes(name)) this.#tests.delete(name)
    this.#save()
  }

  #save() {
    const lines = [...this.#tests].map(([name, { isPassed, seconds, commit, ended }]) =>
      [name, isPassed ? 'passed' : 'failed', seconds, commit, ended].join('\t'),
    )
    mkdirSync(dirname(this.#file), { recursive: true })
    writeFileSync(`${this.#file}.new`, `${[HEADER, ...lines.sort()].join('\n')}\n`)
    renameSync(`${this.#file}.new`, this.#file)
  }
}
