/**
 * Generates shell completion scripts (bash, zsh, fish) from the command and flag definitions.
 *
 * Each script looks at the command words typed so far and at whether the last word starts with a dash. If no command or
 * flag matches, the shell falls back to file names.
 */
import type { Command } from './command.ts'

/** A command with its one-line summary. */
type CommandWithSummary = Command & { readonly summary: string }

export type Shell = 'bash' | 'zsh' | 'fish'

/** The subcommands (`next`) and flags to offer after the user has typed the command in `words`, such as "acl token". */
interface CompletionPoint {
  readonly words: string
  readonly next: readonly string[]
  readonly flags: readonly string[]
}

function completionPointsOf(commands: readonly CommandWithSummary[]): readonly CompletionPoint[] {
  const next = new Map<string, Set<string>>()
  const flags = new Map(
    commands.map(({ name, flags }) => [
      name,
      Object.keys(flags)
        .map((flag) => `-${flag}`)
        .sort(),
    ]),
  )
  for (const { name } of commands) {
    const words = name.split(' ')
    for (const [at, word] of words.entries()) {
      const before = words.slice(0, at).join(' ')
      next.set(before, (next.get(before) ?? new Set()).add(word))
    }
  }
  return [...new Set([...next.keys(), ...flags.keys()])]
    .sort()
    .map((words) => ({ words, next: [...(next.get(words) ?? [])].sort(), flags: flags.get(words) ?? [] }))
}

/** Renders the branches of a shell `case` statement. Each branch sets `next` and `flags`. */
function cases(points: readonly CompletionPoint[]): string {
  return points
    .map(({ words, next, flags }) => `    '${words}') next='${next.join(' ')}' flags='${flags.join(' ')}' ;;`)
    .join('\n')
}

/**
 * Renders the bash script. zsh runs the same script through bashcompinit.
 *
 * The script takes the longest prefix of the command line that names a known command, and treats the remaining words as
 * arguments.
 */
function bash(points: readonly CompletionPoint[]): string {
  return `_hanse() {
  local current=\${COMP_WORDS[COMP_CWORD]} command='' word next='' flags=''
  _hanse_place ''
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    case " $next " in
      *" $word "*) command="\${command:+$command }$word"; _hanse_place "$command" ;;
      *) next='' ;;
    esac
  done
  case $current in
    -*) COMPREPLY=($(compgen -W "$flags" -- "$current")) ;;
    *) COMPREPLY=($(compgen -W "$next" -- "$current")) ;;
  esac
}
_hanse_place() {
  case $1 in
${cases(points)}
  esac
}
complete -o default -F _hanse hanse
`
}

function zsh(points: readonly CompletionPoint[]): string {
  return `#compdef hanse
autoload -U +X bashcompinit && bashcompinit
${bash(points)}`
}

/**
 * Renders the fish script. Each completion has a condition that fish evaluates: the command line must contain the
 * completion's parent command and no further subcommand.
 */
function fish(commands: readonly CommandWithSummary[], points: readonly CompletionPoint[]): string {
  const quoted = (text: string) => `'${text.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`
  const summaries = new Map(commands.map(({ name, summary }) => [name, summary]))
  const offers = points.flatMap(({ words, next }) =>
    next.map((word) => {
      const about = summaries.get(words === '' ? word : `${words} ${word}`)
      const description = about === undefined ? '' : ` -d ${quoted(about)}`
      return `complete -c hanse -f -n "__hanse_at '${words}'" -a ${word}${description}`
    }),
  )
  const flags = commands.flatMap(({ name, flags: specs }) =>
    Object.entries(specs).map(([flag, { kind, help }]) => {
      const value = kind === 'bool' ? '' : ' -r'
      return `complete -c hanse -n "__hanse_in '${name}'" -o ${flag}${value} -d ${quoted(help)}`
    }),
  )
  return `function __hanse_at
  set -l words (commandline -opc)
  test "$words[2..-1]" = "$argv[1]"
end
function __hanse_in
  set -l words (commandline -opc)
  string match -q -- "$argv[1] *" "$words[2..-1] "
end
${[...offers, ...flags].join('\n')}
`
}

/** Returns the completion script for a shell. @param commands - all commands, already loaded */
export function completionScript(shell: Shell, commands: readonly CommandWithSummary[]): string {
  const points = completionPointsOf(commands)
  if (shell === 'fish') return fish(commands, points)
  return shell === 'zsh' ? zsh(points) : bash(points)
}
