// `leastwise worker` as root in real Docker, with a reader key and the flags of its page.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { PageShell } from '../../../../test/docs/page-shell.ts'
import { runCommand } from '../../../../test/docs/run-page.ts'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { openPageMachine } from '../../../../test/peers/support/page-machine.ts'

const PATIENCE = { timeout: 60_000, interval: 500 }
const PAGE = readFileSync(join(import.meta.dirname, '../../../docs/operations/deploy.md'), 'utf8')
const FLAGS_OF_PAGE = /`(--memory \S+ --tmpfs \S+)`/.exec(PAGE)![1]!
const WORK = {
  bill: `--sealed db -- /bin/sh -c 'cat "$LEASTWISE_SECRETS_DIR/db" | tee ~/.netrc > /tmp/bill.cnf && exec sleep 600'`,
  support: `-- /bin/sh -c 'cat /tmp/bill.cnf 2>&1; touch /tmp/left /dev/shm/left; echo "in $HOME"'`,
}

describePeer('the temporary files of a worker in Docker', needs('root', 'unshare', 'ip', 'dockerd', 'docker'), () => {
  let shell: PageShell
  const run = async (command: string): Promise<string> =>
    (await runCommand(shell, { line: 0, command, shown: '' })).trim()

  beforeAll(async () => {
    shell = await openPageMachine()
    // The image has only the links into /usr, and the container mounts this machine's programs.
    await run(`docker() { ${program('docker')} --host unix:///run/docker.sock "$@"; }; PATH=/usr/sbin:/usr/bin start_docker
      mkdir -p image/{etc,sbin,tmp}; chmod 1777 image/tmp; cp /etc/{passwd,group} image/etc
      cp -P /bin /lib* image; tar -c -C image . | docker import - worker`)
    await run(`start_manager; export LEASTWISE_TRUST=trust; leastwise trust init --zone pay
      printf lilac-otter | leastwise secret seal db
      (umask 077; leastwise token create worker --zone pay --uses 2 > token)`)
    for (const [name, words] of Object.entries(WORK)) await run(`leastwise trust sign ${name} --zone pay ${words}`)
  }, 240_000)

  afterAll(async () => {
    await (shell as PageShell | undefined)?.[Symbol.asyncDispose]()
  })

  describe.each([
    { level: 'uid', flags: FLAGS_OF_PAGE, output: /Permission denied\nin \/tmp\/ephemeral-\w+\/home$/ },
    {
      level: 'namespace',
      flags: '--cap-add SYS_ADMIN --security-opt apparmor=unconfined',
      output: /No such file or directory\nin \/dev\/shm\/leastwise-home$/,
    },
  ])('at level $level', ({ level, flags, output }) => {
    const findFiles = async (): Promise<string> =>
      await run(`docker exec ${level} sh -c 'find /tmp /dev/shm -name left -o -name .netrc -o -name bill.cnf'`)

    beforeAll(async () => {
      await run(`docker run --detach --init --name ${level} ${flags} --network host --env NODE_DISABLE_COMPILE_CACHE=1 \\
          --volume /usr:/usr:ro --volume "$(realpath "$(command -v node)"):/node:ro" --volume /srv:/srv:ro \\
          --workdir "$PWD" worker /node "$(realpath "$(command -v leastwise)")" worker --data /data --json \\
          --join 127.0.0.1:4242 --token-file token --reader-key-file trust/pay.reader.key
        docker logs --follow ${level} > ${level}.log 2>&1 & await_line ${level}.log '"event":"assigned"'`)
    }, 120_000)

    afterAll(async () => {
      await run(`docker stop ${level}`)
    })

    it("hides a service's copy of a sealed secret from other signed work, and removes it", async () => {
      expect(await run(`cat ${level}.log`)).toContain(`"isolation":"${level}"`)
      await run(`leastwise service create --name ${level} --signed bill`)
      const listProcesses = async (): Promise<string> =>
        await run(`docker exec ${level} sh -c 'cat /proc/[0-9]*/comm || true'`)
      await expect.poll(listProcesses, PATIENCE).toContain('sleep')
      expect(await run('leastwise task run --wait --signed support')).toMatch(output)
      await run(`leastwise service rm ${level}`)
      await expect.poll(findFiles, PATIENCE).toBe('')
      expect(await run(`cat ${level}.log`)).not.toMatch(/task\.start|all programs share/)
    })
  })
})
