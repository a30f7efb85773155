/**
 * Lets integration tests run command lines in their own process. No other folder imports the CLI, so it has no index.
 */
export { runCommandLine } from '../program.ts'
export { trackErrorHandlers } from './run-command.ts'
