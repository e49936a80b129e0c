// Measures the processor time of whole processes that start, do one small job, and end. It needs Linux. Run
// `npm run prepare` first.
//
//   node manager/tools/measure-starts.mjs [DOTENVX]    DOTENVX is the path of that command, to compare `leastwise run` with it
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'

const ROUNDS = 9
const MS_PER_TICK = 10
/** An empty Node takes only a few ticks, so it is started several times in a round. */
const REPEATS = { 'an empty Node': 5 }

const cluster = resolve(import.meta.dirname, '../../dist/cluster')
const command = resolve(import.meta.dirname, '../packages/cluster/src/leastwise.js')
const cwd = mkdtempSync(join(tmpdir(), 'leastwise-'))
const { openManager } = await import(join(cluster, 'index.js'))
const manager = await openManager({ directory: join(cwd, 'host'), listen: '127.0.0.1:0' })
await manager.secrets.import('PIN=1234', { grant: { zone: 'api' } })
const createToken = async () => (await manager.tokens.create({ role: 'worker', zone: 'api' })).token
const agent = { directory: 'agent', managers: [manager.address], token: await createToken() }

const FILES = {
  '.env': 'PIN=1234',
  'empty.mjs': '',
  'agent.mjs': `import { openAgent } from ${JSON.stringify(join(cluster, 'agent/index.js'))}
    const agent = await openAgent(${JSON.stringify(agent)})
    await agent.secrets.get('PIN')
    await agent.close()`,
  'manager.mjs': `import { openManager } from ${JSON.stringify(join(cluster, 'index.js'))}
    await (await openManager({ directory: 'manager', listen: '127.0.0.1:0' })).close()`,
}
const run = ['run', '--data', 'run', '--join', manager.address, '--token', await createToken(), '--secret', 'PIN']
const STARTS = {
  'an empty Node': ['empty.mjs'],
  'a program with an agent': ['agent.mjs'],
  'a program with a manager': ['manager.mjs'],
  'leastwise run': [command, ...run, '--env', 'PIN={{ PIN }}', '--', 'true'],
  ...(process.argv[2] && { 'dotenvx run': [resolve(process.argv[2]), 'run', '--quiet', '--', 'true'] }),
}

/** The fields `cutime` and `cstime`, which count the children that have ended. */
function ticksOfChildren() {
  const fields = readFileSync('/proc/self/stat', 'utf8')
    .replace(/^.*\) /, '')
    .split(' ')
  return Number(fields[13]) + Number(fields[14])
}

async function measure(name) {
  const [before, repeats] = [ticksOfChildren(), REPEATS[name] ?? 1]
  const env = { PATH: process.env.PATH, HOME: cwd }
  for (let at = 0; at < repeats; at += 1) await promisify(execFile)(process.execPath, STARTS[name], { cwd, env })
  return ((ticksOfChildren() - before) * MS_PER_TICK) / repeats
}

try {
  for (const [file, text] of Object.entries(FILES)) writeFileSync(join(cwd, file), text)
  const times = new Map(Object.keys(STARTS).map((name) => [name, []]))
  for (let round = 0; round <= ROUNDS; round += 1) for (const [name, list] of times) list.push(await measure(name))
  // The first round founds and joins, and fills the caches.
  const medianOf = (name) =>
    times
      .get(name)
      .slice(1)
      .sort((a, b) => a - b)[ROUNDS >> 1]
  for (const name of times.keys())
    console.log(`${name}: ${medianOf(name)} ms, ${(medianOf(name) / medianOf('an empty Node')).toFixed(1)} empty Nodes`)
  if (times.has('dotenvx run'))
    console.log(`leastwise run: ${(medianOf('leastwise run') / medianOf('dotenvx run')).toFixed(2)} of dotenvx run`)
} finally {
  await manager.close()
  rmSync(cwd, { recursive: true })
}
