/**
 * Tests startup cost: a command that only calls an agent loads no server code.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'

const folder = import.meta.dirname
/** Modules that client commands may import; all others are server code. */
const CLIENT_FACES = ['#base', '#client', '#codec', '#snapshot', '#watch']
/** Files that are part of the server or generate its input. A dynamic `import()` inside a command does not count. */
const SERVER_FILES = [
  'agent.ts',
  'connect/envoy-binary.ts',
  'connect/envoy-run.ts',
  'connect/envoy-tunnel.ts',
  'connect/gateway-run.ts',
  'connect/proxy-run.ts',
  'connect/sidecar-run.ts',
  'connect/tunnel-role.ts',
  'connect/tunnel-run.ts',
  'demo.ts',
  'federation/import.ts',
  'federation/invited-files.ts',
  'federation/join.ts',
  'federation/secret.ts',
  'init.ts',
  'takeover/compare-agent.ts',
  'up.ts',
]

/** Returns the modules that a file imports statically, ignoring type-only imports. */
function facesOf(file: string): string[] {
  const source = readFileSync(join(folder, file), 'utf8')
  const imports = [...source.matchAll(/^(?:import|export) (?!type )[^'"]*?from '(#[\w-]+)'/gm)]
  return imports.map(([, face = '']) => face)
}

test('commands that call an agent import only client modules', () => {
  const files = readdirSync(folder, { encoding: 'utf8', recursive: true }).filter(
    (name) => name.endsWith('.ts') && !/(?:\.test|-fixture)\.ts$/.test(name),
  )
  assert.ok(files.length > 90)
  for (const file of files) {
    if (SERVER_FILES.includes(file)) continue
    const others = facesOf(file).filter((face) => !CLIENT_FACES.includes(face))
    assert.deepEqual(others, [], file)
  }
})

test('`hanse members` loads no server code', () => {
  const loaded = `
    import { registerHooks } from 'node:module'
    const files = []
    registerHooks({ load(url, context, next) { files.push(url); return next(url, context) } })
    const { runCommandLine } = await import(${JSON.stringify(join(folder, 'program.ts'))})
    const { stdin, stdout, stderr } = process
    const status = await runCommandLine(['members', '-http-addr=127.0.0.1:1'], {
      env: {}, stdin, stdout, stderr, signal: new AbortController().signal,
    })
    const folders = files.flatMap((url) => /\\/src\\/(\\w+)\\//.exec(url)?.[1] ?? [])
    console.log(JSON.stringify({ status, folders: [...new Set(folders)].sort() }))
    process.exit(0)`
  const args = ['--disable-warning=ExperimentalWarning', '--input-type=module', '-e', loaded]
  const output = execFileSync(process.execPath, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] })
  assert.deepEqual(JSON.parse(output), { status: 1, folders: ['base', 'cli', 'client', 'codec'] })
})
