// Fuzzes our own parsers, with the targets of `test/fuzz` and `manager/test/fuzz`. See docs/contributing/tests.md.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { parseArgs } from 'node:util'
import { Worker } from 'node:worker_threads'
import { rolldown } from 'rolldown'
import { HAS_MANAGER } from '../packages.mjs'
import { countBranches } from './fuzz-branches.mjs'

const USAGE = 'usage: npm run fuzz -- [TARGET...] [--seed NUMBER] [--seconds NUMBER] [--input FILE]'
const ROOT = join(import.meta.dirname, '../..')
const OUTPUT = join(ROOT, '.leastwise', 'fuzz')
const MAX_HEAP_MB = 1024
/** An input that takes this much processor time counts as a hang. */
const HANG_SECONDS = 30

function readArguments() {
  try {
    const options = { seed: { type: 'string', default: '1' }, seconds: { type: 'string' }, input: { type: 'string' } }
    const { values, positionals: names } = parseArgs({ options, allowPositionals: true })
    if (!/^\d+$/.test(values.seed) || !/^[1-9]\d*$/.test(values.seconds ?? '1')) throw new Error('give whole numbers')
    if (values.input !== undefined && names.length !== 1) throw new Error('give one target for --input')
    const input = values.input === undefined ? null : readFileSync(values.input)
    return { names, seed: Number(values.seed), seconds: Number(values.seconds ?? 0), input }
  } catch (error) {
    console.error(`fuzz: ${error.message}\n${USAGE}`)
    process.exit(2)
  }
}

/** Bundles the search with the sources of the packages. Libraries stay outside, and their branches do not count. */
async function bundle(file) {
  const branches = { files: [], words: {} }
  const bundler = await rolldown({
    input: join(ROOT, HAS_MANAGER ? 'manager/test/fuzz/main.ts' : 'test/fuzz/main.ts'),
    platform: 'node',
    tsconfig: false,
    logLevel: 'silent',
    external: /^(?!@?leastwise(\/|$)|@oxc-project\/)[@a-z]/,
    resolve: { conditionNames: ['@leastwise/source', 'import', 'node', 'default'] },
    transform: { target: 'es2023' },
    plugins: [countBranches(branches)],
  })
  await bundler.write({
    file,
    codeSplitting: false,
    intro: 'let fuzzCount = () => {}; globalThis.onBranch = (count) => { fuzzCount = count }',
  })
  await bundler.close()
  return branches
}

const request = readArguments()
mkdirSync(OUTPUT, { recursive: true })
const [built, scratch] = [mkdtempSync(join(OUTPUT, 'build-')), mkdtempSync(join(tmpdir(), 'leastwise-fuzz-'))]
process.on('exit', () => {
  for (const folder of [built, scratch]) rmSync(folder, { recursive: true, force: true })
})
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))

// The search runs in a thread, and shares its current input. So this thread can save an input that never returns.
const current = {
  head: new Uint32Array(new SharedArrayBuffer(8)),
  bytes: new Uint8Array(new SharedArrayBuffer(2 ** 20)),
}
const file = join(built, 'main.mjs')
const workerData = { ...request, ...(await bundle(file)), current, scratch }
const worker = new Worker(file, { workerData, resourceLimits: { maxOldGenerationSizeMb: MAX_HEAP_MB } })
let [target, findings] = [null, 0]

function report(problem, input) {
  findings += 1
  const path = relative('.', join(OUTPUT, `${target}-${request.seed}-${findings}`))
  writeFileSync(path, input)
  console.log(`fuzz: FOUND in ${target}: ${problem}\n  repeat it: npm run fuzz -- ${target} --input ${path}`)
}

function abort(problem) {
  if (target === null) console.error(`fuzz: ${problem}`)
  else report(problem, current.bytes.slice(0, current.head[1]))
  process.exit(1)
}

let progress = { inputs: 0, usage: process.cpuUsage() }
setInterval(() => {
  if (current.head[0] !== progress.inputs) progress = { inputs: current.head[0], usage: process.cpuUsage() }
  else if (process.cpuUsage(progress.usage).user > HANG_SECONDS * 1e6) abort('the parser does not return')
}, 1000).unref()

worker.on('message', (message) => {
  if ('target' in message) target = message.target
  if ('problem' in message) report(message.problem, message.input)
  if ('line' in message) console.log(`fuzz: ${message.line}`)
})
worker.on('error', (error) => abort(error.stack))
worker.on('exit', (code) => {
  if (code !== 0) abort('the search ended early; a promise may never settle')
  console.log(`fuzz: ${findings} findings with the seed ${request.seed}`)
  process.exitCode = findings === 0 ? 0 : 1
})
