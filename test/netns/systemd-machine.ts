/**
 * A simulated host booted by systemd, with its own network, PID and cgroup namespaces and a copy-on-write overlay of
 * the real file system. Hanse is installed at npm's global path.
 *
 * The boot stops before the real host's services would start, and all processes exit with the test.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { eventually } from '../support/eventually.ts'
import type { CommandResult } from '../support/pages.ts'
import { HANSE, type Programs } from '../support/programs.ts'

const PACKAGE = '/usr/local/lib/node_modules/hanse'
const DEVICES = 'null zero full random urandom tty'
const GROUP = `hanse-test-${process.pid}`
/** Far longer than any command takes on a busy machine. */
const COMMAND_TIMEOUT_MS = 30_000
const PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'

/** systemd moves the processes that it finds in its cgroup, so start it in a new cgroup. */
const enterGroup = `set -e
mount -t cgroup2 cgroup2 /mnt
mkdir /mnt/${GROUP}
echo $$ > /mnt/${GROUP}/cgroup.procs
umount /mnt
exec unshare --cgroup --pid --fork --kill-child --net --uts --ipc sh -c "$0"`

const removeGroup = `mount -t cgroup2 cgroup2 /mnt
test ! -e /mnt/${GROUP} || find /mnt/${GROUP} -depth -type d -exec rmdir {} +`

const boot = (addresses: readonly string[]) => `set -e
ip link set lo up
for address in ${addresses.join(' ')}; do ip address add $address dev lo; done
mount -t tmpfs tmpfs /mnt
mkdir /mnt/upper /mnt/work /mnt/root
mount -t overlay overlay -o lowerdir=/,upperdir=/mnt/upper,workdir=/mnt/work /mnt/root
cd /mnt/root
mkdir -p .${PACKAGE}
cp -a ${dirname(dirname(HANSE))}/. .${PACKAGE}
rm -f usr/local/bin/node
touch usr/local/bin/node
mount --bind ${process.execPath} usr/local/bin/node
ln -sf ${PACKAGE}/bin/hanse usr/local/bin/hanse
: > etc/fstab
# Kernel settings are shared with the real host, so make them read-only for systemd.
mount -t proc proc proc
mount --bind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=1777 tmpfs tmp
mount -t tmpfs -o mode=755 tmpfs dev
for device in ${DEVICES}; do touch dev/$device; mount --bind /dev/$device dev/$device; done
mkdir dev/shm dev/pts
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
pivot_root . mnt
umount -l /mnt
# systemd passes credentials through mounts, which must propagate to its services.
mount --make-rshared /
exec env -i container=test PATH=${PATH} /lib/systemd/systemd --unit=basic.target --show-status=no`

export class SystemdMachine {
  readonly #pid: string

  private constructor(pid: string) {
    this.#pid = pid
  }

  /** @param addresses - in CIDR notation */
  static async boot(addresses: readonly string[], programs: Programs): Promise<SystemdMachine> {
    // Unlike Hanse, systemd does not exit when its standard input closes, so use a parent-death signal.
    const command = ['setpriv', '--pdeathsig', 'KILL', 'unshare', '--mount', 'sh', '-c', enterGroup, boot(addresses)]
    const program = programs.start('systemd', command)
    let pid = ''
    // Until PID 1 has become systemd, it still sees the real host's files.
    await eventually('systemd is started', () => {
      assert.ok(program.running, program.output)
      pid = readFileSync(`/proc/${program.pid}/task/${program.pid}/children`, 'utf8').trim()
      assert.equal(readFileSync(`/proc/${pid}/comm`, 'utf8'), 'systemd\n', program.output)
    })
    const machine = new SystemdMachine(pid)
    await eventually('systemd has booted', () => machine.run('systemctl is-active basic.target'))
    return machine
  }

  /**
   * Runs a command in a root shell.
   * @returns its output
   * @throws if the command fails
   */
  run(command: string): string {
    const { status, stdout, stderr } = this.#spawn(command)
    assert.equal(status, 0, `${command}\n${stdout}${stderr}`)
    return stdout
  }

  /** Runs a command that may fail. */
  try(command: string): CommandResult {
    const { status, stdout, stderr } = this.#spawn(command)
    return { status, output: stdout + stderr }
  }

  #spawn(command: string) {
    const shell = ['sh', '-c', `mkdir -p /var/work; cd /var/work; ${command}`]
    const args = ['-t', this.#pid, '-m', '-p', '-n', '-u', '-i', '-C', ...shell]
    return spawnSync('nsenter', args, { env: { PATH, HOME: '/root' }, encoding: 'utf8', timeout: COMMAND_TIMEOUT_MS })
  }

  /** Returns the path at which the real host sees one of the machine's files. */
  hostPath(path: string): string {
    return `/proc/${this.#pid}/root${path}`
  }

  /** Stops all processes, and removes the cgroup from the real host. */
  static async end(programs: Programs): Promise<void> {
    await programs.stop()
    await eventually('the last process has exited', () => {
      const { status, stderr } = spawnSync('unshare', ['--mount', 'sh', '-c', removeGroup], { encoding: 'utf8' })
      assert.equal(status, 0, stderr)
    })
  }
}
