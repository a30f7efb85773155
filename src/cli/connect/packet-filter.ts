/**
 * Installs transparent proxy redirection rules in a network namespace, using nftables or falling back to iptables.
 *
 * IPv6 traffic must never bypass the sidecar, so IPv6 is blocked if the kernel cannot redirect it. If the kernel can
 * neither redirect nor block IPv6, installation fails unless the namespace has no IPv6 address.
 */
import { accessSync, constants } from 'node:fs'
import { delimiter, join } from 'node:path'
import { runChildProcess, TruncatingOutputBuffer } from '#base'
import type { CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'
import {
  type IpFamilyAction,
  iptablesJumpRules,
  NFT_DELETE_IPV6_RULES,
  renderIptablesCleanup,
  renderIptablesRules,
  renderNftRules,
  type TrafficRedirectConfig,
} from './redirect-rules.ts'

const GRACE_MS = 1_000
const OUTPUT_BYTES = 4_096
const ACTIONS = ['redirect', 'block'] as const
const IPV4: IpFamilyAction = { family: 'ip', action: 'redirect' }
const IPTABLES = { ip: 'iptables', ip6: 'ip6tables' } as const
const IPV6_IS_OPEN =
  'IPv4 is redirected, but IPv6 bypasses the sidecar until you install nftables or ip6tables, or disable IPv6'
/** Shell test that succeeds if the kernel has no IPv6 support, or if only the loopback interface has IPv6 addresses. */
const HAS_NO_IPV6 = 'test ! -e /proc/net/if_inet6 || { grep -qv " lo$" /proc/net/if_inet6; test $? = 1; }'

/** Only a pod can leave IPv6 out: the webhook then omits its `-ipv6`. */
export interface RedirectScope {
  readonly ipv6: boolean
  /** A failure keeps a pod from starting. A machine's application may run anyway, so it still gets the IPv4 rules. */
  readonly isMachine?: boolean
}

/**
 * Replaces the redirection rules in the network namespace given by `-netns`, or in this process's namespace.
 *
 * @returns whether IPv6 is redirected or blocked; undefined if no IPv6 rules were installed
 * @throws REDIRECT_FAILED
 */
export async function installRedirectRules(
  context: CommandContext,
  wanted: TrafficRedirectConfig,
  { ipv6, isMachine }: RedirectScope,
): Promise<IpFamilyAction['action'] | undefined> {
  const filter = new PacketFilter(context, wanted)
  if (ipv6) {
    for (const action of ACTIONS) if (await filter.install([{ family: 'ip6', action }, IPV4])) return action
  }
  const suffices = !ipv6 || (await filter.hasNoIPv6())
  const hasIPv4Rules = (suffices || isMachine) && (await filter.install([IPV4]))
  if (hasIPv4Rules && suffices) return undefined
  const problems = [...filter.problems].join('; ') || 'neither nft nor iptables is in PATH'
  throw cliError('REDIRECT_FAILED', { reason: hasIPv4Rules ? `${IPV6_IS_OPEN}: ${problems}` : problems })
}

/**
 * Installs further nftables rules.
 *
 * @returns the reason if it failed
 */
export const installNftRules = (
  context: CommandContext,
  wanted: TrafficRedirectConfig,
  rules: string,
): Promise<string | undefined> => new PacketFilter(context, wanted).runNft(rules)

class PacketFilter {
  /** The errors of all failed attempts to install the rules. */
  readonly problems = new Set<string>()
  readonly #context: CommandContext
  readonly #wanted: TrafficRedirectConfig

  constructor(context: CommandContext, wanted: TrafficRedirectConfig) {
    this.#context = context
    this.#wanted = wanted
  }

  /** Installs the rules with nft or iptables. @returns whether that succeeded for all the given IP families */
  async install(families: readonly IpFamilyAction[]): Promise<boolean> {
    for (const [program, install] of [
      ['nft', () => this.#nft(families)],
      ['iptables-restore', () => this.#iptables(families)],
    ] as const) {
      if (!this.#has(program)) continue
      const problem = await install()
      if (problem === undefined) return true
      this.problems.add(problem)
    }
    return false
  }

  runNft(rules: string): Promise<string | undefined> {
    return this.#run(['nft', '-f', '-'], rules)
  }

  async hasNoIPv6(): Promise<boolean> {
    return (await this.#run(['sh', '-c', HAS_NO_IPV6])) === undefined
  }

  async #nft(families: readonly IpFamilyAction[]): Promise<string | undefined> {
    const rules = renderNftRules(this.#wanted, families)
    if (families.some(({ family }) => family === 'ip6')) return this.runNft(rules)
    // Also delete any IPv6 rules left by an earlier run. The deletion fails on a kernel without IPv6 support. Such a
    // kernel has no IPv6 rules to delete, so retry with only the new rules.
    return (await this.runNft(NFT_DELETE_IPV6_RULES + rules)) && this.runNft(rules)
  }

  async #iptables(families: readonly IpFamilyAction[]): Promise<string | undefined> {
    for (const rules of families) {
      const input = renderIptablesRules(this.#wanted, rules, await this.#missingJumps(rules))
      const problem = await this.#run([`${IPTABLES[rules.family]}-restore`, '-w', '--noflush'], input)
      if (problem !== undefined) return problem
    }
    // Remove the IPv6 rules of an earlier run that used a different action (redirect or block).
    for (const action of ACTIONS) {
      if (families.some((rules) => rules.family === 'ip6' && rules.action === action)) continue
      const missing = await this.#missingJumps({ family: 'ip6', action })
      if (missing.length === 0) await this.#run(['ip6tables-restore', '-w', '--noflush'], renderIptablesCleanup(action))
    }
    return undefined
  }

  async #missingJumps({ family, action }: IpFamilyAction): Promise<readonly string[]> {
    const { table, jumps } = iptablesJumpRules(action)
    const missing: string[] = []
    for (const jump of jumps) {
      const problem = await this.#run([IPTABLES[family], '-w', '-t', table, '-C', ...jump.split(' ')])
      if (problem !== undefined) missing.push(jump)
    }
    return missing
  }

  #has(program: string): boolean {
    return (this.#context.env.PATH ?? '').split(delimiter).some((folder) => {
      try {
        accessSync(join(folder, program), constants.X_OK)
        return true
      } catch {
        return false
      }
    })
  }

  /** Runs a command in the target network namespace. @returns the error message, or undefined on success */
  async #run(words: readonly string[], input = ''): Promise<string | undefined> {
    const { env, signal, flags } = this.#context
    const namespace = flags.string('netns')
    const inside = namespace === undefined ? [] : ['nsenter', `--net=${namespace}`, '--']
    const output = new TruncatingOutputBuffer(OUTPUT_BYTES)
    const streams = { stdout: output, stderr: output }
    const end = await runChildProcess({
      words: [...inside, ...words],
      env,
      input,
      ...streams,
      signal,
      graceMs: GRACE_MS,
    })
    signal.throwIfAborted()
    if (end.kind === 'exit' && end.code === 0) return undefined
    return end.kind === 'failure' ? end.reason : output.text || `${words[0]} failed`
  }
}
