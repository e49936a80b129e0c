import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFailed, onTestFinished } from 'vitest'
import { blocks } from '../../../../test/docs/blocks.ts'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import {
  BUILD_LIMIT_MS,
  copyCachedTarballs,
  enterProject,
  installProject,
  lacksPackage,
  type ProjectShell,
  readPage,
} from '../../../../test/peers/support/user-project.ts'

const LIMIT = { timeout: BUILD_LIMIT_MS }
const PATIENCE = { timeout: 60_000, interval: 500 }
const [building = '', running = ''] = readPage('../manager/examples/recipes/docker.md').split('## Start the manager')

describePeer(
  'the images of a manager and of a worker',
  needs('root', 'unshare', 'ip', 'dockerd', 'busybox', 'jq') ?? lacksPackage(),
  () => {
    let work: string
    let shell: ProjectShell

    beforeAll(() => {
      work = mkdtempSync(join(tmpdir(), 'lw-'))
    })
    afterAll(() => {
      rmSync(work, { recursive: true, force: true })
    })
    beforeAll(async () => {
      // With the URLs in the lockfile, npm needs only the tarballs.
      await installProject(join(work, 'project'), ['pg@8.23.1', '--omit-lockfile-registry-resolved=false'])
      copyCachedTarballs(join(work, 'project'), join(work, 'cache'))
      shell = await enterProject(join(work, 'project'))
      await shell.run(`WORK='${work}'; . "$REPOSITORY/manager/test/peers/support/deploy-machine.sh"`)
      await shell.run('start_engine && import_base node:26-slim')
      await shell.follow(building)
    }, 2 * BUILD_LIMIT_MS)
    afterAll(async () => {
      await using ending = shell as ProjectShell | undefined
      await ending?.run('docker rm --force $(docker ps --all --quiet) || true; stop $ENGINE_PID')
    })

    it(
      'runs as the page on Docker says, keeps its cluster in a new container, and is unhealthy while locked',
      LIMIT,
      async () => {
        const { run, follow } = shell
        await follow(running)
        await run('test -s today.backup')
        const listNodes = 'docker exec manager leastwise node ls --json | jq -c "map(.id) | sort"'
        const nodes = await run(listNodes)
        expect(JSON.parse(nodes)).toHaveLength(2)
        await run('docker exec manager node -p "process.getuid()"', '1000')
        await expect.poll(() => run('docker inspect -f {{.State.Health.Status}} manager'), PATIENCE).toBe('healthy')
        await run('docker stop manager && docker wait manager && docker rm manager', 'manager\n0\nmanager')

        await run('docker run --detach --name locked --volume leastwise:/data registry.example/leastwise:1')
        await expect
          .poll(() => run('docker exec locked node ready.mjs || echo failed'), PATIENCE)
          .toBe('locked\nfailed')
        await run(
          'docker exec -e LEASTWISE_DATA=/app locked node ready.mjs || echo failed',
          'MANAGER_NOT_RUNNING\nfailed',
        )
        await run('docker rm --force locked')

        await run(blocks(running).find(({ text }) => text.startsWith('docker run'))!.text)
        expect(await run(listNodes)).toBe(nodes)
        await run('docker rm --force manager')
      },
    )

    it('a worker in a container gives a secret to a container, and keeps its id at a restart', LIMIT, async () => {
      const { run, follow } = shell
      await run(`mkdir inside; cd inside; sudo() { "$@"; }; MANAGER_ADDRESS=10.0.0.1:4242; start_manager
        printf '%s\\n' 'FROM registry.example/leastwise:1' 'USER 0' 'HEALTHCHECK NONE' 'ENTRYPOINT []' | docker build -t my-worker -
        (umask 077; leastwise token create worker --zone api | head -n 1 > token)
        printf heron | leastwise secret create db; docker tag node:26-slim localhost:1/base`)
      onTestFinished(async () => {
        await run(
          'docker rm --force $(docker ps --all --quiet) || true; stop $MANAGER_PID; unset LEASTWISE_DATA; cd ..',
        )
      })
      const { text } = blocks(readPage('../manager/docs/guides/containers.md')).find((block) =>
        block.text.includes('my-worker'),
      )!
      const container = (await follow(['```console', text, '```'].join('\n'))).trim()
      const listNodes = 'leastwise node ls --json | jq -c "map(.id) | sort"'
      await expect.poll(async () => JSON.parse(await run(listNodes)) as unknown, PATIENCE).toHaveLength(2)
      const nodes = await run(listNodes)
      await run(`docker restart ${container}
        leastwise service create --name reader --zone api --secret db --image localhost:1/base -- busybox sleep 600`)
      const read = 'docker exec $(docker ps --no-trunc | grep "sleep 600" | head -c 12) busybox cat /run/secrets/db'
      await expect
        .poll(() => run(`${read} || { leastwise service ls; docker logs ${container}; }`), PATIENCE)
        .toBe('heron')
      expect(await run(listNodes)).toBe(nodes)
    })

    it('a worker of the SDK gets its secret in a container without privileges, and stops in order', LIMIT, async () => {
      await shell.follow(readPage('operations/deploy.md'))
      expect(await shell.run('docker stop worker && docker wait worker')).toBe('worker\n0')
    })

    describePeer('on Kubernetes', needs('kube-apiserver', 'kubectl', 'etcd', 'initdb', 'psql', 'openssl'), () => {
      it(
        'serves a pod after a restart and after the loss of a replica, and is not ready without its database',
        LIMIT,
        async () => {
          const { run, follow } = shell
          onTestFailed(async () => {
            process.stderr.write(await run('for pod in manager-0 manager-1 api-0; do docker logs $pod || true; done'))
          })
          await run('start_postgres && start_kubernetes')
          // The database has a private CA, so the page's row on that applies.
          await follow(
            readPage('../manager/examples/recipes/kubernetes.md')
              .replace('sslmode=verify-full', '$&&sslrootcert=/run/manager/ca.pem')
              .replace('--from-file postgres-url', '$& --from-file /etc/ssl/private/ca.pem'),
          )
          await run('kubectl -n leastwise get service manager -o jsonpath={.spec.ports[0].targetPort}', '4242')
          expect(await run('docker logs manager-0; docker logs manager-1')).not.toMatch(/warning/i)
          const first = await run('docker logs api-0')
          await run('docker stop api-0 && docker wait api-0 && docker start api-0', 'api-0\n0\napi-0')
          await expect.poll(() => run('docker logs api-0'), PATIENCE).toBe(`${first}\n${first}`)

          const isServing = async (pod: string) => (await run(`docker logs ${pod}`)).includes('"node-connected"')
          const [lost, left] = (await isServing('manager-0')) ? ['manager-0', 'manager-1'] : ['manager-1', 'manager-0']
          expect(await isServing(lost)).toBe(true)
          await run(`docker stop ${lost} && printf new | docker exec -i ${left} leastwise secret update db-password`)
          await expect.poll(() => run('docker logs --tail 1 api-0'), PATIENCE).toBe(first.replace('7 bytes', '3 bytes'))

          await run('kill -INT "$(head -n 1 $PGDATA/postmaster.pid)"')
          await expect
            .poll(() => run(`docker exec ${left} node ready.mjs || echo failed`), PATIENCE)
            .toBe('log-unreachable\nfailed')
        },
      )
    })
  },
)
