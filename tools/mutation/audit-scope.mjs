// Finds the scope of an audit: the source files whose code the blocks and the pure calls reach. docs/contributing/audit.md has its table.
//
//   node tools/mutation/audit-scope.mjs   lists the files of each unit
import { realpathSync } from 'node:fs'
import { join, relative } from 'node:path'
import { rolldown } from 'rolldown'

const PACKAGES = join(import.meta.dirname, '../..', 'packages')

/** The blocks and the pure calls of the five jobs, and the check of signed work, by the folder of their entry point. */
const CALLS = {
  'storage/src/move': 'runMove',
  'identity/src': `selfSignedRoot, openAuthority, issueCertificate, createCsr, parseCsr, verifyCsr, renewalDelay,
    verifyPeer, allowRoles, parseCertificate, parseClusterId, parseNodeId, parseZone, issueHostCertificate`,
  'mtls/src': `openCa, openIdentity, memoryStore, mongoStore, mysqlStore, postgresStore, redisStore,
    sqliteStore, createNodeKey, exportPrivateKey, openSigner, systemDigest, systemRandom, systemVerifier`,
  'raftlog/src': 'openEnvelope',
  'log/src': 'openJournal, openRaftStorage, encodeEvent, decodeEvent, fileKeyStore, nodeCipherSuite',
  'secrets/src': `secretCatalogue, assignmentsOf, completeSet, createHold, planDelivery, deliver, withdraw, memoryMount,
    encodeAssignmentSet, decodeAssignmentSet, encodeCatalogueEvent, decodeCatalogueEvent`,
  'worker/src': 'openSecrets, receiveSecrets, placeSecrets',
  'tokens/src': 'tokenRegistry, mintJoinToken, redeemJoinToken, parseJoinToken, verifyTrustBundle, createId',
  'server/src/tokens': 'openJoinTokens, generateUnlockKey',
  'trust/src/node': 'openWorkCheck',
}

/** The units, with patterns for paths below `packages`. The last match counts. */
export const UNITS = {
  'X.509': /^identity\//,
  'join, renewal, mTLS': /^identity\/src\/(node|renewal)\//,
  'CA, revocation, root rotation':
    /^identity\/src\/(node\/blocks\/(ca\/|opening\/open-ca)|membership|rotation|eviction|recovery)/,
  'join tokens': /^tokens\//,
  'secret delivery': /^secrets\//,
  'encrypted state, codecs': /^base\//,
  'Raft log, journal': /^raftlog\//,
  'optional: task isolation': /^secrets\/.*(processes\/|isolation)(?!process-watch|\/exposed-files)/,
  'optional: external CA': /^identity\/src\/(node\/)?external\//,
  'optional: database adapters': /^base\/src\/node\/stores\/(?!store\.ts|poll-interval)/,
  'optional: signed work': /^trust\/|^base\/src\/encoding\/strict-json\.ts/,
}

function unitOf(file) {
  const unit = Object.keys(UNITS).findLast((name) => UNITS[name].test(file))
  if (unit === undefined)
    throw new Error(`the calls reach ${file}, which is in no unit of tools/mutation/audit-scope.mjs`)
  return unit
}

/** Gives each file its unit. A unit without files has a pattern that a move has made wrong. */
export function assignUnits(files) {
  const scope = new Map(files.map((file) => [file, unitOf(file)]))
  const emptyUnit = Object.keys(UNITS).find((unit) => filesOf(scope, unit).length === 0)
  if (emptyUnit !== undefined)
    throw new Error(`the unit "${emptyUnit}" has no files; correct its pattern in tools/mutation/audit-scope.mjs`)
  return scope
}

/** The unit of each file of the scope. A file belongs to it if a bundle of the calls keeps any of its code. */
export async function findScope() {
  const program = Object.entries(CALLS)
    .map(([folder, calls]) => `export { ${calls} } from ${JSON.stringify(join(PACKAGES, folder, 'index.ts'))}`)
    .join('\n')
  const forProgram = (result) => (id) => (id === 'blocks' ? result : null)
  const bundler = await rolldown({
    input: 'blocks',
    plugins: [{ name: 'program', resolveId: forProgram('blocks'), load: forProgram(program) }],
    external: /^(?![./]|blocks$|@leastwise\/)/,
    resolve: { conditionNames: ['@leastwise/source'] },
    treeshake: { moduleSideEffects: false },
    // A file that has only constants would leave no code behind.
    optimization: { inlineConst: false },
    tsconfig: false,
    // An import that is not found would shrink the scope silently.
    onLog: (_, log, handle) => log.code === 'UNRESOLVED_IMPORT' && handle('error', log),
  })
  const { output } = await bundler.generate({}).finally(() => bundler.close())
  const files = output
    .flatMap(({ modules }) => Object.entries(modules))
    .filter(([path, { renderedLength }]) => renderedLength > 0 && path.startsWith(PACKAGES))
    .map(([path]) => relative(PACKAGES, path))
  return assignUnits(files.sort())
}

export const filesOf = (scope, unit) => [...scope.keys()].filter((file) => scope.get(file) === unit)

if (process.argv[1] !== undefined && realpathSync(process.argv[1]) === import.meta.filename) {
  const scope = await findScope()
  for (const unit of Object.keys(UNITS)) console.log([unit, ...filesOf(scope, unit)].join('\n  packages/'))
}
