/**
 * `npm run check`: the pre-commit checks for types, lint, formatting and the project's own rules.
 *
 * All steps run in parallel and to completion, so one run shows every problem. Only failed steps print their output.
 * For behavior tests, run `npm test`.
 */
import { join } from 'node:path'
import { ensurePackages } from './packages.mjs'
import { capture, exitAfterOutput, root } from './processes.mjs'
import { testFiles } from './test-runs.mjs'

await ensurePackages()

const modules = join(root, 'node_modules')
const pinnedNode = join(root, 'scripts', 'node.sh')
const rules = testFiles('test/project')
const typesOf = (project) => capture(process.execPath, [join(modules, 'typescript', 'bin', 'tsc'), '-p', project])
const steps = [
  { name: 'types', run: () => typesOf('.') },
  { name: 'types of the web interface', run: () => typesOf('ui') },
  {
    name: 'lint and format',
    hint: 'run "npm run format" to apply the automatic fixes',
    run: () =>
      capture(process.execPath, [
        join(modules, '@biomejs', 'biome', 'bin', 'biome'),
        'check',
        '--error-on-warnings',
        '--max-diagnostics=200',
        '.',
      ]),
  },
  {
    name: 'project rules: layers, headers, citations, links, error documentation, no machine-specific paths',
    run: () =>
      rules.length === 0
        ? { code: 1, output: 'no test file in "test/project"\n' }
        : capture(pinnedNode, ['--test', '--test-reporter=spec', ...rules]),
  },
]

const results = await Promise.all(steps.map(async (step) => ({ ...step, ...(await step.run()) })))
const failed = results.filter(({ code }) => code !== 0)
for (const { name, hint, output } of failed) {
  process.stdout.write(`\n── ${name} ──\n${output.trimEnd()}\n${hint === undefined ? '' : `hint: ${hint}\n`}`)
}
process.stdout.write('\n')
for (const { name, code } of results) process.stdout.write(`${code === 0 ? 'ok    ' : 'FAILED'} ${name}\n`)
process.stdout.write(`${results.length - failed.length} passed, ${failed.length} failed\n`)
await exitAfterOutput(failed.length === 0 ? 0 : 1)
