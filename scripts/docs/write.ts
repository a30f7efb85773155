/**
 * `npm run docs`: writes every generated page of the manual. Fails if the code and a table of descriptions differ.
 */
import { writeFileSync } from 'node:fs'
import { renderConfigurationReference } from '../../src/agent/config/reference.ts'
import { renderCliReference } from '../../src/cli/cli-reference.ts'
import { REFERENCES } from './pages.ts'
import { ROOT } from './reference.ts'

function write(path: string, text: string): void {
  writeFileSync(new URL(path, ROOT), text)
  process.stdout.write(`${path}\n`)
}

write('docs/reference/cli.md', await renderCliReference())
write('docs/reference/configuration.md', renderConfigurationReference())
for (const [path, generate] of Object.entries(REFERENCES)) {
  const { text, problems } = await generate()
  if (problems.length === 0) write(path, text)
  else process.exitCode = 1
  for (const problem of problems) process.stderr.write(`${path}: ${problem}\n`)
}
