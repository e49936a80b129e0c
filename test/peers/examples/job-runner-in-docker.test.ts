// The job runner's worker in real Docker, with the flags of docs/operations/deploy.md for a worker under root.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import type { PageShell } from '../../docs/page-shell.ts'
import { runCommand } from '../../docs/run-page.ts'
import { describePeer, needs, program } from '../support/needs.ts'
import { openPageMachine } from '../support/page-machine.ts'

const PATIENCE = { timeout: 60_000, interval: 500 }
const PAGE = readFileSync(join(import.meta.dirname, '../../../docs/operations/deploy.md'), 'utf8')
const FLAGS = /^docker run (.*) --cap-drop ALL/m.exec(PAGE)![1]!
const [, MEMORY_GB, TMPFS_OPTIONS, TMP_GB] = /`--memory (\d+)g (--tmpfs \/tmp\S*size=)(\d+)g`/.exec(PAGE)!
/** The containers are smaller than the page's, and `/tmp` has the same share of their memory. */
const MEMORY_MB = 400
const TMP_MB = (MEMORY_MB * Number(TMP_GB)) / Number(MEMORY_GB)

describePeer("the manual's container", needs('root', 'unshare', 'ip', 'dockerd', 'docker'), () => {
  let shell: PageShell
  const run = async (command: string): Promise<string> =>
    (await runCommand(shell, { line: 0, command, shown: '' })).trim()
  const runJob = async (command: string, zone = 'ci'): Promise<string> =>
    await run(`node admin.ts output "$(node admin.ts submit ${zone} '${command}')" || true`)

  async function startWorker(name: string, zone: string, moreFlags: string): Promise<void> {
    await run(`TOKEN=$(JOIN_TOKEN=$(cat data/admin.token) node admin.ts token ${zone})
      docker run ${FLAGS} --name ${name} ${moreFlags} --memory ${MEMORY_MB}m --memory-swap ${MEMORY_MB}m --network host \\
        --env "JOIN_TOKEN=$TOKEN" --env NODE_OPTIONS \\
        --volume /usr:/usr:ro --volume "$(realpath "$(command -v node)"):/node:ro" --volume /srv:/srv:ro \\
        --tmpfs "$PWD/data:mode=700" --workdir "$PWD" worker /node worker.ts`)
    await run(`docker logs --follow ${name} > ${name}.log 2>&1 & await_line ${name}.log 'in the zone ${zone}'`)
  }

  beforeAll(async () => {
    shell = await openPageMachine()
    // The image has only the links into /usr, and the container mounts this machine's programs.
    await run(`docker() { ${program('docker')} --host unix:///run/docker.sock "$@"; }; PATH=/usr/sbin:/usr/bin start_docker
      mkdir -p image/{etc,sbin,tmp}; chmod 1777 image/tmp; cp /etc/{passwd,group} image/etc
      cp -P /bin /lib* image; tar -c -C image . | docker import - worker`)
    await run(`cp -r "$REPOSITORY/examples/job-runner" .; cd job-runner; node create-key.ts
      node server.ts > server.log 2>&1 & await_line server.log listening`)
    await startWorker('worker', 'ci', `${TMPFS_OPTIONS}${TMP_MB}m`)
  }, 240_000)

  afterAll(async () => {
    await using ending = shell as PageShell | undefined
    await ending?.run('docker rm --force worker mounting')
  })

  it('keeps no zombie of a process that a job has left behind', async () => {
    expect(await runJob('sleep 600 & echo started')).toBe('started')
    const listProcesses = async (): Promise<string> =>
      await run("docker exec worker sh -c 'cat /proc/[0-9]*/stat || true'")
    await expect.poll(listProcesses, PATIENCE).not.toMatch(/\(sleep\)|\) Z /)
    expect(await listProcesses()).toContain('(docker-init)')
  })

  it('gives a job an empty home, and removes its files there and in the shared directories', async () => {
    const write = 'ls -A; cp /bin/true . && ./true && touch "$TMPDIR/a" /tmp/left /dev/shm/left && stat -c %a /tmp/left'
    expect(await runJob(write)).toBe('600')
    expect(await run("docker exec worker sh -c 'find /tmp -mindepth 1; find /dev/shm -name left'")).toBe('')
    expect(await run('cat worker.log')).toContain('a program only gets an ephemeral HOME and TMPDIR')
  })

  it('ends a job that exceeds the memory with a reason, and runs the next job', async ({ skip }) => {
    skip((await run("docker info --format '{{.MemoryLimit}}'")) !== 'true', 'this machine cannot limit memory')
    expect(await runJob('tail /dev/zero')).toContain('out of memory')
    expect(await runJob('echo next')).toBe('next')
  })

  it('stops a job that fills /tmp, and runs the next job', async ({ skip }) => {
    expect(TMP_MB).toBeLessThanOrEqual(MEMORY_MB / 2)
    skip((await run("docker info --format '{{.MemoryLimit}}'")) !== 'true', 'this machine cannot limit memory')
    expect(await runJob('cat /dev/zero > a; du -m a')).toMatch(new RegExp(`No space left on device\n${TMP_MB}\\s+a$`))
    expect(await runJob('echo next > a; cat a')).toBe('next')
    expect(await run("docker inspect --format '{{.State.Status}}' worker")).toBe('running')
  })

  it('with the right to mount, stops a job that fills its home, and runs the next job', async ({ skip }) => {
    skip((await run("docker info --format '{{.MemoryLimit}}'")) !== 'true', 'this machine cannot limit memory')
    await startWorker('mounting', 'builds', '--cap-add SYS_ADMIN --security-opt apparmor=unconfined')
    expect(await runJob('cat /dev/zero > a; du -m a', 'builds')).toMatch(/No space left on device\n200\s+a$/)
    expect(await runJob('ls -A; id -gn', 'builds')).toBe('leastwise-task')
  })
})
