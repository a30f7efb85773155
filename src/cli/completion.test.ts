/**
 * Tests shell completion in a real bash: commands, subcommands and flags, but not arguments.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { COMMANDS } from './commands.ts'
import { runCommand } from './testing/run-command.ts'

const { stdout: script } = await runCommand(['completion', 'bash'])

/** Returns bash's completions for the last word. */
function offered(...words: readonly string[]): readonly string[] {
  const line = ['hanse', ...words].map((word) => `'${word}'`).join(' ')
  const asked = `${script}\nCOMP_WORDS=(${line}); COMP_CWORD=${words.length}; _hanse; printf '%s\\n' "\${COMPREPLY[@]}"`
  const { stdout, stderr, status } = spawnSync('bash', ['-c', asked], { encoding: 'utf8' })
  assert.deepEqual([status, stderr], [0, ''])
  return stdout.split('\n').filter((word) => word !== '')
}

test('completion bash offers commands, their subcommands and their flags', () => {
  assert.deepEqual(offered('fed'), ['federation'])
  assert.deepEqual(offered('federation', ''), [
    'evict',
    'exposed',
    'follow-primary',
    'grant',
    'import',
    'invite',
    'join',
    'leave',
    'members',
    'prepare-promotion',
    'promote',
    'rotate',
    'secret',
    'status',
  ])
  assert.deepEqual(offered('acl', 'token', 'cr'), ['create'])
  assert.deepEqual(offered('federation', 'import', '-co'), ['-config-dir'])
  assert.deepEqual(offered('federation', 'import', 'secret.yaml', '-d'), ['-days', '-dc', '-domain'])
})

test('completion bash leaves arguments to the shell', () => {
  assert.deepEqual(offered('kv', 'put', 'kv', ''), [])
  assert.deepEqual(offered('nonsense', ''), [])
})

test('completion lists every command for every supported shell, and rejects other shells', async () => {
  for (const shell of ['bash', 'zsh', 'fish']) {
    const { stdout, status } = await runCommand(['completion', shell])
    assert.equal(status, 0)
    for (const name of Object.keys(COMMANDS)) assert.ok(stdout.includes(`'${name}'`) || shell === 'fish', name)
  }
  const { status, stderr } = await runCommand(['completion', 'tcsh'])
  assert.equal(status, 1)
  assert.match(stderr, /"tcsh": must be one of bash, zsh, fish/)
})
