/**
 * The commands that fix a problem. The printed hint is derived from them, so that the text which an operator follows
 * equals the steps that a program reads. Pure.
 */

/** One `hanse` command. */
export interface RemedyStep {
  /** The datacenter whose server the command must be sent to. */
  readonly Datacenter: string
  /** The arguments. An argument in upper case is a placeholder for a file. */
  readonly Args: readonly string[]
  /** A global management token, a management or recovery token of that datacenter, or no token. */
  readonly Token: 'global' | 'local' | 'none'
  /** The placeholder of the file that receives the command's output, for a later step. */
  readonly Stdout?: string
}

const TOKEN_TEXTS = { global: ' with a global token', local: ' with its own token', none: '' }

/** Names can come from another datacenter, and an operator pastes the command into a shell. */
const quoted = (word: string) => (/^[\w.:/=@,-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`)

const describe = ({ Datacenter, Args, Token, Stdout }: RemedyStep) =>
  `in "${Datacenter}"${TOKEN_TEXTS[Token]}: hanse ${Args.map(quoted).join(' ')}${Stdout ? ` > ${Stdout}` : ''}`

/**
 * Returns the `Hint` and `Remedy` of a problem.
 *
 * @param purpose - precedes ", run in …", such as "to accept the new primary"
 */
export function remedy(purpose: string, ...steps: readonly RemedyStep[]) {
  return { Hint: `${purpose}, run ${steps.map(describe).join('; then ')}`, Remedy: steps }
}

/** Returns the steps that give a running datacenter new credentials. */
export const invitationSteps = (primary: string, member: string): readonly RemedyStep[] => [
  { Datacenter: primary, Args: ['federation', 'invite', '-dc', member], Token: 'global', Stdout: 'INVITATION_FILE' },
  { Datacenter: member, Args: ['federation', 'join', '-invitation-file', 'INVITATION_FILE'], Token: 'local' },
]
