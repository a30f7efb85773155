/**
 * Verifies a local federation with the commands and calls that a user would make, and prints their output. It runs the
 * checks from the federation guide, then a cross-datacenter service call with and without a deny intention.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { errorMessageOf, runChildProcess, SECOND_MS, sleep, systemClock, TruncatingOutputBuffer } from '#base'
import { HttpClient } from '#client'
import { datacenterFilePaths } from './datacenter-files.ts'
import { type DatacenterPlan, datacenterServers, demoUpstreamDatacenter, type LocalFederationPlan } from './plan.ts'
import { envWithTokenFile, HANSE_EXECUTABLE } from './processes.ts'

/** How long an intention change may take to be enforced in the other datacenter. */
const INTENTION_PROPAGATION_MS = 15_000
const TUNNEL_REPORT_MS = 30_000
const CALL_TIMEOUT_MS = 3_000
const COMMAND_TIMEOUT_MS = 60_000
const MAX_OUTPUT_BYTES = 1024 * 1024
const POLL_MS = 50
/** The CLI exits with the same status for every error, so specific errors are recognized by their messages. */
const NO_INTENTION = /Intention not found/
/** Only `intention create` gives the sources of an entry an ID. */
const SOURCE_WITH_ID = /"LegacyID": "[^"]/
const INTENTION_EXISTS = /defines ".*" more than once/

export interface VerifyOptions {
  readonly env: Readonly<Record<string, string | undefined>>
  readonly print: (line: string) => void
  /** The token file for the commands. Undefined if ACLs are disabled. */
  readonly tokenFile: string | undefined
  /** Cancels the verification, including its running commands and waits. */
  readonly signal: AbortSignal
}

interface CommandResult {
  readonly code: number
  readonly output: string
}

const wanNames = (plan: DatacenterPlan) => datacenterServers(plan).map(({ node }) => `${node}.${plan.name}`)

/** Runs a `hanse` command and returns its output. A command that times out is killed and counts as failed. */
async function command(plan: DatacenterPlan, args: readonly string[], options: VerifyOptions): Promise<CommandResult> {
  const printed = new TruncatingOutputBuffer(MAX_OUTPUT_BYTES)
  const timeout = AbortSignal.timeout(COMMAND_TIMEOUT_MS)
  const end = await runChildProcess({
    words: [HANSE_EXECUTABLE, ...args],
    env: { ...envWithTokenFile(options.env, options.tokenFile), CONSUL_HTTP_ADDR: `127.0.0.1:${plan.ports.http}` },
    stdout: printed,
    stderr: printed,
    signal: AbortSignal.any([options.signal, timeout]),
    graceMs: 0,
  })
  if (end.kind === 'exit') return { code: end.code, output: printed.text }
  const how = end.kind === 'failure' ? end.reason : `the command was killed by ${end.signal}`
  const reason = timeout.aborted ? `the command did not finish within ${COMMAND_TIMEOUT_MS / 1_000} s` : how
  return { code: 1, output: `${printed.text}\n${reason}`.trim() }
}

/**
 * Runs the verification from the federation guide: `members -wan`, and a cross-datacenter listing of each datacenter's
 * services.
 */
export async function verifyFederation(plan: LocalFederationPlan, options: VerifyOptions): Promise<boolean> {
  const [primary, ...others] = plan.datacenters
  if (!primary) return false
  const steps: { readonly at: DatacenterPlan; readonly args: readonly string[]; readonly expect: readonly string[] }[] =
    [{ at: primary, args: ['members', '-wan'], expect: plan.datacenters.flatMap(wanNames) }]
  for (const other of others) {
    const services = (name: string) => ['consul', `hello-${name}`, `hello-${name}-sidecar-proxy`, 'mesh-gateway']
    steps.push({ at: primary, args: ['catalog', 'services', '-datacenter', other.name], expect: services(other.name) })
    steps.push({
      at: other,
      args: ['catalog', 'services', '-datacenter', primary.name],
      expect: services(primary.name),
    })
  }
  const results = await Promise.all(steps.map((step) => command(step.at, step.args, options)))
  let verified = true
  for (const [index, { at, args, expect }] of steps.entries()) {
    const { code, output } = results[index] ?? { code: 1, output: '' }
    options.print(`\n${at.name}$ hanse ${args.join(' ')}\n${output.trimEnd()}`)
    const complete = code === 0 && expect.every((word) => output.split(/\s+/).includes(word))
    if (!complete) options.print(`NOT AS EXPECTED: wanted ${expect.join(', ')} (exit status ${code})`)
    verified &&= complete
  }
  verified = (await verifyCrossDatacenterCall(plan, primary, options)) && verified
  if (primary.tunnels) verified = (await verifyTunnels(primary, others, options)) && verified
  options.print(
    verified
      ? '\nVerified: every datacenter can query the others and call their services through the mesh gateways, as intentions allow.'
      : '\nNOT verified.',
  )
  return verified
}

/** Prints the hub's status, once the tunnel agents have reported a tunnel for each outbound-only member. */
async function verifyTunnels(
  hub: DatacenterPlan,
  members: readonly DatacenterPlan[],
  options: VerifyOptions,
): Promise<boolean> {
  const deadline = systemClock.nowMs() + TUNNEL_REPORT_MS
  for (;;) {
    const { output } = await command(hub, ['federation', 'status'], options)
    const isUp = members.every(({ name }) => new RegExp(`^${name} +${hub.name} +up `, 'm').test(output))
    if (isUp || systemClock.nowMs() >= deadline || options.signal.aborted) {
      options.print(`\n${hub.name}$ hanse federation status\n${output}`)
      options.print(
        isUp
          ? `\nOutbound-only: ${members.map(({ name }) => name).join(', ')}. Queries and calls arrive there through tunnels that were opened to ${hub.name}.`
          : 'NOT AS EXPECTED: every tunnel should be up',
      )
      return isUp
    }
    await sleep(systemClock, SECOND_MS)
  }
}

/** Makes one call from the demo service in the datacenter `at` to the next datacenter's demo service. */
async function call(at: DatacenterPlan, ended: AbortSignal): Promise<{ answered: boolean; text: string }> {
  const client = new HttpClient({ address: `127.0.0.1:${at.ports.upstream}` })
  try {
    const signal = AbortSignal.any([ended, AbortSignal.timeout(CALL_TIMEOUT_MS)])
    const { status, body } = await client.request('GET', '/', { signal })
    return { answered: status === 200, text: body.toString('utf8').trimEnd() }
  } catch (error) {
    return { answered: false, text: errorMessageOf(error) }
  } finally {
    client.close()
  }
}

/** Repeats the demo service call until it has the outcome `wanted` (success or denial), and prints the last attempt. */
async function callUntil(at: DatacenterPlan, wanted: 'answered' | 'refused', options: VerifyOptions): Promise<boolean> {
  const deadline = systemClock.nowMs() + INTENTION_PROPAGATION_MS
  let last = await call(at, options.signal)
  while (last.answered !== (wanted === 'answered') && systemClock.nowMs() < deadline && !options.signal.aborted) {
    await sleep(systemClock, POLL_MS)
    last = await call(at, options.signal)
  }
  const met = last.answered === (wanted === 'answered')
  options.print(
    `\n${at.name}: GET http://127.0.0.1:${at.ports.upstream}\n${last.answered ? last.text : `refused (${last.text})`}`,
  )
  if (!met) options.print(`NOT AS EXPECTED: the call should have been ${wanted}`)
  return met
}

async function runAndPrint(
  at: DatacenterPlan,
  args: readonly string[],
  options: VerifyOptions,
): Promise<CommandResult> {
  const end = await command(at, args, options)
  options.print(`\n${at.name}$ hanse ${args.join(' ')}\n${end.output.trimEnd()}`)
  return end
}

/**
 * Verifies a cross-datacenter call: the call succeeds, is denied after a deny intention is added, and succeeds again
 * after the intention is removed.
 */
export async function verifyCrossDatacenterCall(
  plan: LocalFederationPlan,
  at: DatacenterPlan,
  options: VerifyOptions,
): Promise<boolean> {
  const pair = [`hello-${at.name}`, `hello-${demoUpstreamDatacenter(plan, at).name}`]
  const { denial } = datacenterFilePaths(at)
  const known = await command(at, ['intention', 'get', ...pair], options)
  if (known.code !== 0 && !NO_INTENTION.test(known.output)) {
    options.print(`\nNOT AS EXPECTED: failed to look up the intention from ${pair.join(' to ')}`)
    options.print(known.output.trimEnd())
    return false
  }
  // Detect a deny intention left over from an earlier verification, which was interrupted and could not delete the
  // intention before the servers stopped.
  const leftOver = existsSync(denial) && /^Action: +deny$/m.test(known.output)
  if (leftOver && (await runAndPrint(at, ['intention', 'delete', ...pair], options)).code !== 0) return false
  // Delete the marker file. Otherwise a later run could mistake a deny intention that the user created for a leftover,
  // and delete the user's intention.
  rmSync(denial, { force: true })
  if (known.code === 0 && !leftOver) {
    options.print(`\nSkipping the call from ${pair.join(' to ')}: you created an intention for these services.`)
    return true
  }
  const checked = await command(at, ['intention', 'check', ...pair], options)
  if (/^Denied/m.test(checked.output) && !(await call(at, options.signal)).answered) {
    options.print(`\nThe call from ${pair.join(' to ')} cannot be verified: no intention allows it any more.`)
    options.print(
      `hint: allow the call, and start \`hanse up\` again. To allow the call, run: hanse intention create -replace '*' ${pair[1]}`,
    )
    return false
  }
  if (!(await callUntil(at, 'answered', options))) return false
  const entry = await command(at, ['config', 'read', '-kind=service-intentions', `-name=${pair[1]}`], options)
  if (entry.code === 0 && !SOURCE_WITH_ID.test(entry.output)) {
    options.print(
      `\nSkipping the call from ${pair.join(' to ')}: you have written a config entry for the intentions of ${pair[1]}.`,
    )
    return true
  }
  writeFileSync(denial, '')
  const created = await runAndPrint(at, ['intention', 'create', '-deny', ...pair], options)
  if (created.code !== 0 && INTENTION_EXISTS.test(created.output)) {
    // The user has created an intention for the same two services in the meantime. Delete the marker file, so that a
    // later run does not delete the user's intention.
    rmSync(denial)
    return false
  }
  const denied = created.code === 0 && (await callUntil(at, 'refused', options))
  const deleted = await runAndPrint(at, ['intention', 'delete', ...pair], options)
  if (deleted.code !== 0) return false
  rmSync(denial)
  return denied && (await callUntil(at, 'answered', options))
}
