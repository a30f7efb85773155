/**
 * The hostile client: `program.ts ATTACK TARGETS` runs one attack until its standard input closes. It is a separate
 * process so that its own cost is not mistaken for the attack's effect.
 */
import { ATTACKS, type Targets } from './attacks.ts'

const [name = '', targets = ''] = process.argv.slice(2)
const attack = ATTACKS[name]
if (attack === undefined) {
  process.stderr.write(`usage: program.ts ATTACK TARGETS; attacks are:\n${Object.keys(ATTACKS).join('\n')}\n`)
  process.exit(2)
}
const stop = new AbortController()
process.stdin.resume().once('end', () => stop.abort())
process.stdout.write('begun\n')
await attack(JSON.parse(targets) as Targets, stop.signal)
process.exit(0)
