/**
 * Reads the service definition files of `hanse services register` and `deregister`.
 */
import type { CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'

/** Returns the services that the command's files define. @throws ARGUMENTS if there are none */
export async function readServiceArguments({ args, warn }: CommandContext) {
  // Use the agent's parser, so that the commands accept the same files as the agent. It is imported only when needed.
  const { readServiceFiles } = await import('#agent')
  const { services, warnings, repeatedKeys } = readServiceFiles(args)
  for (const warning of warnings) warn(warning)
  if (services.length === 0)
    throw cliError('ARGUMENTS', { message: `No service definitions found in ${args.join(', ')}` })
  return { services, repeatedKeys }
}
