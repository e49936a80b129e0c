import {
  ClusterError,
  createSecret,
  grantSecret,
  importSecrets,
  inspectSecret,
  listReceipts,
  listSecrets,
  readSecretVersions,
  removeSecret,
  retireSecretVersion,
  revokeSecret,
  rollBackSecret,
  type SealedChange,
  type SecretAnswer,
  signReceipts,
  updateSecret,
} from '@leastwise/contract'
import type { SecretCatalogueCommand } from '@leastwise/secrets/catalogue/catalogue-commands.ts'
import {
  type SecretDetails,
  listSecrets as secretsIn,
  secretVersions,
} from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { reachOf } from '@leastwise/secrets/catalogue/reach.ts'
import { MAX_KEPT_VALUES } from '@leastwise/secrets/limits.ts'
import { generateSignedHistory } from '../../keys/signed-history.ts'
import { buildGrantSecretCommands, buildRevokeSecretCommands, findGrantTarget } from '../../secrets/change-grants.ts'
import { checkSealing } from '../../secrets/check-sealing.ts'
import { createSecretOrReuseIdentical } from '../../secrets/create-secret.ts'
import { findSecret } from '../../secrets/find-secret.ts'
import { importEnvFile } from '../../secrets/import-secrets.ts'
import { listLostValues, mayKeep } from '../../secrets/lost-values.ts'
import { findSecretIdByName } from '../../secrets/node-readers.ts'
import { listVersionHolders } from '../../secrets/secret-holders.ts'
import { checkNotFromSource } from '../../secrets/sources/sourced-secrets.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import { granteesOf } from '../../state/parts/secrets/grant-book.ts'
import { listStoredReceipts } from '../../state/parts/secrets/receipt-book.ts'
import { isSealedSecret } from '../../state/parts/secrets/sealed-secrets.ts'
import type { HeldValue } from '../../state/restores/fleet-reports.ts'
import { resolveSkippedVersion } from '../../state/restores/last-restore.ts'
import { buildRevocationMarks } from '../../state/restores/value-marks.ts'
import { secretHasValue } from '../../state/secrets/secret-queries.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import { answerListRequest, matchesLabelFilter, timeSortKey } from '../lists.ts'
import type { OperationContext } from '../operation-context.ts'
import { unmaskSecret } from '../rights/returned-masks.ts'

const toSecretAnswer = (state: ClusterState, given: string): SecretAnswer => {
  const secret = findSecret(state, given)
  const grants = granteesOf(state.grants, secret.id)
  const { id, name, labels, createdAt, updatedAt, valueVersion, sizeBytes, users } = secret
  const facts = { id, name, labels, createdAt, updatedAt, valueVersion, sizeBytes }
  return {
    ...facts,
    users: users.map(({ taskId }) => taskId),
    ...(isSealedSecret(state, id) ? { sealed: true } : {}),
    ...reachOf(secret),
    ...(grants.length === 0 ? {} : { grants }),
  }
}

/** The rollback of a sealed secret sends a former file again. Returns the first stored version that has this file. */
function findFormerVersionWith(state: ClusterState, given: string, file: Uint8Array): number | undefined {
  const { id } = findSecret(state, given)
  const same = secretVersions(state.secrets, id).filter(
    ({ state: stage, valueVersion }) => stage !== 'current' && secretHasValue(state.secrets, id, file, valueVersion),
  )
  return same.length === 0 ? undefined : Math.min(...same.map(({ valueVersion }) => valueVersion))
}

type SecretValueCommand = SecretCatalogueCommand & { readonly type: 'retire' | 'rollback' | 'update' }

/** Whether a command only erases a value that tasks no longer get. That needs no signature of the operators. */
const erasesFormerValue = ({ secrets }: ClusterState, command: SecretValueCommand): boolean =>
  command.type === 'retire' &&
  !secretVersions(secrets, command.id).some(({ state }) => state === 'next' || state === 'previous')

/** Removes a secret. For a name that a restore has lost, it ends the values that nodes keep. Returns the id. */
async function removeSecretOrLostValue(context: OperationContext, given: string): Promise<string> {
  const { store, presence, eraser, now } = context
  const lost = presence.fleet.held().find(({ name }) => name === given.toLowerCase())
  const outcome = { id: '', isLost: false }
  await store.commit((state) => {
    outcome.isLost = lost !== undefined && findSecretIdByName(state, given) === null
    outcome.id = outcome.isLost ? (lost?.id ?? '') : findSecret(state, given).id
    return outcome.isLost
      ? buildRevocationMarks(state, given, 'all', now())
      : [{ part: 'secrets', command: { type: 'remove', id: outcome.id }, now: now() }]
  })
  await (outcome.isLost ? context.recordCall({ kind: 'secret', name: given }) : eraser.eraseSoon())
  return outcome.id
}

/** The end of a value that a node keeps after a restore is a revocation too, although the log has no grant for it. */
const createRevokeHandler = ({ store, presence, now }: OperationContext): OperationHandler =>
  defineHandler(revokeSecret, async ({ secret: given, ...to }) => {
    let before = store.state()
    let kept: readonly HeldValue[] = []
    const after = await store.commit((state) => {
      before = state
      kept = listLostValues(state, presence)
      return buildRevokeSecretCommands(state, findSecret(state, given).id, to, { presence }, now())
    })
    const { id, name, grants = [] } = toSecretAnswer(before, given)
    const answer = toSecretAnswer(after, id)
    const hasEnded = kept.some((one) => one.name === name.toLowerCase() && !mayKeep(after, one))
    return hasEnded || (answer.grants?.length ?? 0) !== grants.length
      ? answer
      : { ...answer, nothingRevoked: true as const }
  })

export function createSecretHandlers(context: OperationContext): readonly OperationHandler[] {
  const { store, eraser, conditions, now, keys, presence } = context
  /** Commits the commands for a secret, and returns the updated secret. */
  const commit = async (
    given: string,
    plan: (state: ClusterState, secret: SecretDetails) => readonly ClusterCommand[],
  ): Promise<SecretAnswer> => {
    let id = ''
    const state = await store.commit((current) => {
      const secret = findSecret(current, given)
      id = secret.id
      return plan(current, secret)
    })
    return toSecretAnswer(state, id)
  }
  const change = async (
    { secret: given, isSealed }: SealedChange & { readonly secret: string },
    commandFor: (id: string, resolve: (version: number) => number) => SecretValueCommand,
  ): Promise<SecretAnswer> =>
    await commit(given, (state, secret) => {
      const command = commandFor(secret.id, (version) => resolveSkippedVersion(state.secrets, secret.id, version))
      if (command.type !== 'retire') checkNotFromSource(secret)
      if (!erasesFormerValue(state, command)) checkSealing(state, secret.id, isSealed)
      return [{ part: 'secrets', command }]
    })
  return [
    defineHandler(createSecret, async (secret) => {
      const { id, keptLimits } = await createSecretOrReuseIdentical(context, unmaskSecret(store, secret))
      return { ...toSecretAnswer(store.state(), id), ...(keptLimits && { keptLimits }) }
    }),
    defineHandler(updateSecret, async ({ value, keep, expiresInMs, ...given }) => {
      if (keep !== undefined && keep > MAX_KEPT_VALUES)
        throw new ClusterError('USAGE', `a secret keeps at most ${MAX_KEPT_VALUES} former values`)
      const from = given.isSealed === true ? findFormerVersionWith(store.state(), given.secret, value) : undefined
      const secret = await change(given, (id) => ({
        type: 'update',
        id,
        value,
        now: now(),
        ...(keep === undefined ? {} : { keep }),
        ...(expiresInMs === undefined ? {} : { expiresAt: now() + expiresInMs }),
      }))
      // Only an update with `keep` waits until the old value is erased from the log. Other updates also drop an old
      // value, but do not wait.
      if (keep !== undefined) await eraser.eraseSoon()
      return from === undefined ? secret : { ...secret, from }
    }),
    defineHandler(
      rollBackSecret,
      async ({ to, ...given }) =>
        await change(given, (id, resolve) => ({
          type: 'rollback',
          id,
          now: now(),
          ...(to === undefined ? {} : { to: resolve(to) }),
        })),
    ),
    defineHandler(retireSecretVersion, async ({ version, ...given }) => {
      const secret = await change(given, (id, resolve) => ({
        type: 'retire',
        id,
        valueVersion: resolve(version),
        now: now(),
      }))
      await eraser.erase()
      return secret
    }),
    defineHandler(importSecrets, async (input) => await importEnvFile(context, input)),
    defineHandler(
      grantSecret,
      async ({ secret: given, ...to }) =>
        await commit(given, (state, secret) =>
          buildGrantSecretCommands(state, secret, findGrantTarget(state, to, presence), now()),
        ),
    ),
    createRevokeHandler(context),
    defineHandler(readSecretVersions, ({ secret }) =>
      secretVersions(store.state().secrets, findSecret(store.state(), secret).id),
    ),
    defineHandler(listSecrets, (input) => {
      const state = store.state()
      return answerListRequest(input, {
        items: secretsIn(state.secrets),
        keyOf: ({ name }) => name,
        answerOf: ({ id }) => toSecretAnswer(state, id),
        filters: {
          id: ({ id }, value) => id.startsWith(value),
          label: ({ labels }, value) => matchesLabelFilter(labels, value),
          name: ({ name }, value) => name.includes(value),
          service: ({ services }, value) => services?.includes(value) === true,
          zone: ({ zones }, value) => zones?.includes(value) === true,
        },
      })
    }),
    defineHandler(inspectSecret, ({ secret: given, versions = false }) => {
      const state = store.state()
      const secret = findSecret(state, given)
      const answer = toSecretAnswer(state, secret.id)
      if (!versions) return answer
      return { ...answer, versions: listVersionHolders(state, secret.id), conditions: conditions.ofSecret(secret) }
    }),
    defineHandler(listReceipts, (input) =>
      answerListRequest(input, {
        items: listStoredReceipts(store.state().receipts),
        keyOf: ({ number }) => timeSortKey(number, ''),
        answerOf: (receipt) => receipt,
        filters: {},
      }),
    ),
    defineHandler(signReceipts, () => {
      const state = store.state()
      const { clusterId } = requireFoundedAuthority(state)
      return () =>
        generateSignedHistory('receipts', state.receipts, listStoredReceipts(state.receipts), {
          clusterId,
          identity: keys.identity(),
          now: now(),
        })
    }),
    defineHandler(removeSecret, async ({ secret }) => ({ id: await removeSecretOrLostValue(context, secret) })),
  ]
}
