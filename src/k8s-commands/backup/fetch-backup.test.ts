/**
 * Tests which backup `hanse k8s backup` downloads after a change. A real shell runs its commands in a directory.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { ManualClock } from '#base'
import type { ToolRunOptions } from '../cluster/cluster-tools.ts'
import { FakeCluster } from '../testing/fake-cluster.ts'
import { fetchNewestBackup } from './fetch-backup.ts'

const MOUNTED = 'secrets/release/release'
const backupAt = (time: string) => `data/backups/dc1-1a2b3c4d-20260131T${time}Z.snap.age`
const changeAt = (time: string) => ({ 'data/backup-trigger': `${Date.parse(`2026-01-31T${time}Z`)} ${'a'.repeat(64)}` })
const CURRENT = { [backupAt('081500')]: 'first', [MOUNTED]: 'sealed', ...changeAt('08:14:50') }
const DOWN = {}
const GONE = ''

/** @param steps - the files that the server has at first, and those that it writes during each pause */
async function fetched(context: TestContext, steps: Record<string, string>[], prefix?: string) {
  const root = mkdtempSync(join(tmpdir(), 'hanse-backup-'))
  context.after(() => rmSync(root, { recursive: true }))
  let isDown = false
  const step = () => {
    const files = steps.shift()
    isDown = files === DOWN
    for (const [path, text] of Object.entries(files ?? {})) {
      mkdirSync(dirname(join(root, path)), { recursive: true })
      if (text === GONE) rmSync(join(root, path))
      else writeFileSync(join(root, path), text)
    }
  }
  class Cluster extends FakeCluster {
    override async kubectl(args: readonly string[], { onOutput }: ToolRunOptions = {}): Promise<string> {
      if (args[2] === 'consul-release-backup') return JSON.stringify({ data: { release: btoa('sealed') } })
      if (args[0] !== 'exec') return super.kubectl(args)
      if (isDown) throw new Error('container not found')
      const [program = '', ...words] = args.slice(5).map((word) => word.replaceAll('/consul/', `${root}/`))
      const output = execFileSync(program, words)
      onOutput?.(output)
      return String(output)
    }
  }
  class Clock extends ManualClock {
    override after(delayMs: number, task: () => void) {
      step()
      setImmediate(() => this.advance(delayMs))
      return super.after(delayMs, task)
    }
  }
  const cluster = new Cluster()
  Object.assign(cluster.settings, { backup: { recipients: ['age1'] } })
  const warnings: string[] = []
  step()
  const dependencies = { clock: new Clock(), warn: (line: string) => void warnings.push(line) }
  const { content } = await fetchNewestBackup({ release: undefined, prefix }, cluster, dependencies)
  return [String(content), ...warnings.map((line) => line.split(' ')[0])]
}

test('a backup that has the last change is downloaded at once', async (t) => {
  assert.deepEqual(await fetched(t, [{ ...CURRENT }]), ['first'])
})

test('the command waits for the backup of a change that a server has recorded, or not mounted yet', async (t) => {
  const next = { [backupAt('081620')]: 'second' }
  assert.deepEqual(await fetched(t, [{ ...CURRENT, ...changeAt('08:16:10') }, {}, next]), ['second', 'Waiting'])
  const steps = [{ ...CURRENT, [MOUNTED]: 'earlier' }, { [MOUNTED]: 'sealed' }, changeAt('08:16:10'), next]
  assert.deepEqual(await fetched(t, steps), ['second', 'Waiting'])
})

test('the wait outlasts a restart of the server', async (t) => {
  const steps = [{ ...CURRENT, ...changeAt('08:16:10') }, DOWN, { [backupAt('081620')]: 'second' }]
  assert.deepEqual(await fetched(t, steps), ['second', 'Waiting'])
})

test('an older backup does not end the wait when the newest becomes unreachable', async (t) => {
  const older = { [backupAt('081500')]: GONE, [backupAt('081455')]: 'older', [MOUNTED]: 'sealed' }
  const steps = [{ ...CURRENT, [MOUNTED]: 'earlier' }, older, { [backupAt('081620')]: 'second' }]
  assert.deepEqual(await fetched(t, steps), ['second', 'Waiting'])
})

test('an outdated backup is downloaded only with a prefix', async (t) => {
  const outdated = { ...CURRENT, ...changeAt('08:16:10') }
  await assert.rejects(fetched(t, [outdated]), { code: 'NO_CURRENT_BACKUP' })
  assert.deepEqual(await fetched(t, [outdated], 'dc1-1a2b3c4d'), ['first'])
})
