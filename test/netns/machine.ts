/**
 * A simulated host for running the manual's commands verbatim: a root shell with its own addresses and host name, and with
 * copy-on-write overlays on `/etc`, `/var` and `/usr/local`.
 *
 * All its processes exit with the shell, which exits with the test. Written files are then discarded.
 */
import assert from 'node:assert/strict'
import { dirname } from 'node:path'
import { HANSE, type Program, type Programs } from '../support/programs.ts'
import { addNamespace, ip, name } from './namespaces.ts'

/** The namespace that contains the bridge between the machines. */
const NETWORK = 'net'
const OWN_FOLDERS = ['/etc', '/var', '/usr/local']
/** Far longer than any command takes on a busy machine. */
const COMMAND_TIMEOUT_MS = 60_000

/** Shell setup: mounts the overlays and creates a working directory. */
const SETUP = `set -e
unset HANSE_STOP_WITH_STDIN
umask 022
mount -t tmpfs tmpfs /mnt
for folder in ${OWN_FOLDERS.join(' ')}; do
  upper=/mnt$folder/upper work=/mnt$folder/work
  mkdir -p $upper $work
  mount -t overlay overlay -o lowerdir=$folder,upperdir=$upper,workdir=$work $folder
done
mkdir /var/work
cd /var/work
export PATH="${dirname(HANSE)}:$PATH"
set +e
`

export interface Ran {
  readonly status: number
  readonly output: string
}

/** Creates the network that connects the machines. */
export function makeNetwork(): void {
  addNamespace(NETWORK)
  ip(NETWORK, 'link add bridge type bridge', 'link set bridge up')
}

export class Machine {
  readonly name: string
  readonly #shell: Program
  #commands = 0

  private constructor(machine: string, shell: Program) {
    this.name = machine
    this.#shell = shell
  }

  /** @param addresses - in CIDR notation; machines in the same subnet can reach each other */
  static async start(machine: string, addresses: readonly string[], programs: Programs): Promise<Machine> {
    addNamespace(machine)
    ip(
      NETWORK,
      `link add ${machine} type veth peer name eth0 netns ${name(machine)}`,
      `link set ${machine} master bridge up`,
    )
    ip(machine, 'link set lo up', ...addresses.map((address) => `addr add ${address} dev eth0`), 'link set eth0 up')
    // The shell is PID 1 of its own namespace, so all other processes exit with it.
    const own = ['unshare', '--pid', '--uts', '--fork', '--kill-child', '--mount-proc', 'bash']
    const shell = programs.start(machine, ['ip', 'netns', 'exec', name(machine), ...own])
    const made = new Machine(machine, shell)
    shell.write(SETUP)
    const { status, output } = await made.try('pwd')
    assert.deepEqual([status, output], [0, '/var/work\n'])
    return made
  }

  /** Runs a command in the shell. Variables and the working directory persist between commands. */
  async try(command: string): Promise<Ran> {
    const number = ++this.#commands
    this.#shell.write(`echo "begin ${number}"\n{\n${command}\n} </dev/null 2>&1\necho "end ${number} $?"\n`)
    const ending = new RegExp(`begin ${number}\\n([\\s\\S]*?)end ${number} (\\d+)\\n`)
    await this.#shell.says(ending, { timeoutMs: COMMAND_TIMEOUT_MS })
    const [, output = '', status] = ending.exec(this.#shell.output) ?? []
    return { status: Number(status), output }
  }

  /**
   * Runs a command that must succeed.
   * @returns its output
   */
  async run(command: string): Promise<string> {
    const { status, output } = await this.try(command)
    assert.equal(status, 0, `${this.name}$ ${command}\n${output}`)
    return output
  }

  /** Starts a long-running command in the background, as if in its own terminal. */
  async start(command: string): Promise<Service> {
    const log = `/var/work/${++this.#commands}.log`
    const pid = await this.run(`set -m\n{\n${command}\n} >${log} 2>&1 &\nset +m\necho $!`)
    return new Service(this, command, { pid: Number(pid), log })
  }

  async write(path: string, text: string): Promise<void> {
    await this.run(`mkdir -p "$(dirname ${path})"\ncat >${path} <<'END OF FILE'\n${text}END OF FILE`)
  }
}

export class Service {
  readonly #machine: Machine
  readonly #command: string
  readonly #facts: { readonly pid: number; readonly log: string }

  constructor(machine: Machine, command: string, facts: { readonly pid: number; readonly log: string }) {
    this.#machine = machine
    this.#command = command
    this.#facts = facts
  }

  /** Returns the output so far. Fails if the process has exited. */
  async log(): Promise<string> {
    const { pid, log } = this.#facts
    const { status } = await this.#machine.try(`kill -0 ${pid}`)
    const text = await this.#machine.run(`cat ${log}`)
    assert.equal(status, 0, `${this.#machine.name}$ ${this.#command}\nhas exited:\n${text}`)
    return text
  }

  /** Stops the whole process group, as Ctrl-C does. */
  async stop(): Promise<void> {
    const { pid } = this.#facts
    await this.#machine.run(`kill -TERM -- -${pid}\nwhile kill -0 -- -${pid} 2>/dev/null; do sleep 0.05; done`)
  }
}
