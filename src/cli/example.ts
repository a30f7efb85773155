/**
 * `hanse example`: prints the example manifests that ship with the release.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { formatColumns } from './columns.ts'
import type { Command } from './command.ts'
import { cliError } from './errors.ts'

const EXAMPLES = new URL('../../examples/', import.meta.url)

const read = (name: string): string => readFileSync(new URL(`${name}.yaml`, EXAMPLES), 'utf8')

export const command: Command = {
  name: 'example',
  usage: '[NAME]',
  help: `Prints an example Kubernetes manifest. Without a name, lists them.

  hanse example hello-server | kubectl apply --filename -`,
  args: [0, 1],
  flags: {},
  async run({ args: [name], print, stdout }) {
    const names = readdirSync(EXAMPLES).flatMap((file) => /^(.+)\.yaml$/.exec(file)?.[1] ?? [])
    if (name === undefined) {
      print(formatColumns(names.map((each) => [each, /^# (.*)/.exec(read(each))?.[1] ?? ''])))
      return 0
    }
    if (!names.includes(name)) {
      throw cliError('ARGUMENTS', { message: `Unknown example "${name}": must be one of ${names.join(', ')}` })
    }
    stdout.write(read(name))
    return 0
  },
}
