/**
 * A federation started by `hanse up` with ACLs, and a browser on its primary. Pages open with the bootstrap token.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { HttpClient } from '#client'
import { HANSE, Programs } from '../support/programs.ts'
import { type OpenOptions, TestBrowser } from './browser.ts'

export class LocalFederation {
  readonly browser: TestBrowser
  /** Client for the primary, with the bootstrap token. */
  readonly client: HttpClient
  /** "host:port" of the primary. */
  readonly server: string
  readonly token: string
  readonly #stop: () => Promise<void>

  private constructor(browser: TestBrowser, server: string, token: string, stop: () => Promise<void>) {
    this.browser = browser
    this.server = server
    this.token = token
    this.client = new HttpClient({ address: server, token })
    this.#stop = stop
  }

  static async start(): Promise<LocalFederation> {
    const programs = new Programs()
    const root = mkdtempSync(join(tmpdir(), 'hanse-browser-'))
    const stop = async () => {
      await programs.stop()
      rmSync(root, { recursive: true, force: true, maxRetries: 5 })
    }
    try {
      const dataDir = join(root, 'data')
      const up = programs.start('hanse up', [HANSE, 'up', '-data-dir', dataDir], { env: { TMPDIR: root }, group: true })
      await up.says('Ctrl-C stops everything', { timeoutMs: 90_000 })
      const said = /\nIn a browser\n {2}http:\/\/(127\.0\.0\.1:\d+)\/ui\/ {3}log in with the bootstrap token/
      const server = said.exec(up.output)?.[1] ?? assert.fail(up.output)
      const token = readFileSync(join(dataDir, 'dc1', 'bootstrap.token'), 'utf8').trim()
      return new LocalFederation(await TestBrowser.start(server), server, token, stop)
    } catch (error) {
      await stop()
      throw error
    }
  }

  /** Opens a page, logged in with the bootstrap token. */
  open(path: string, options: OpenOptions = {}): Promise<Page> {
    return this.browser.open(path, { token: this.token, ...options })
  }

  async stop(): Promise<void> {
    await this.browser.close()
    this.client.close()
    await this.#stop()
  }
}
