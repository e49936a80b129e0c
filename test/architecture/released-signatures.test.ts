// Packing publishes each signature of `compat/signatures.ts` as an overload of its call. The compiler never sees that
// overload beside the call's body, so `npm run typecheck` compares the two here.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type * as identityNode from '@leastwise/identity/node/parts'
import type * as identity from '@leastwise/identity/parts'
import type * as raftlogNode from '@leastwise/raftlog/node/parts'
import type * as raftlog from '@leastwise/raftlog/parts'
import type * as secretsNode from '@leastwise/secrets/node/parts'
import type * as secrets from '@leastwise/secrets/parts'
import type * as tokens from '@leastwise/tokens/parts'
import { expect, expectTypeOf, it } from 'vitest'
import type * as identityReleased from '../../packages/identity/src/compat/signatures.ts'
import type * as identityNodeReleased from '../../packages/identity/src/node/compat/signatures.ts'
import type * as raftlogReleased from '../../packages/raftlog/src/compat/signatures.ts'
import type * as raftlogNodeReleased from '../../packages/raftlog/src/node/compat/signatures.ts'
import type * as secretsReleased from '../../packages/secrets/src/compat/signatures.ts'
import type * as secretsNodeReleased from '../../packages/secrets/src/node/compat/signatures.ts'
import type * as tokensReleased from '../../packages/tokens/src/compat/signatures.ts'

/** The names of the calls that are gone, that refuse a released argument, or whose result lacks something. */
type Misfits<Released, Present> = {
  [Name in keyof Released]: Present extends Record<Name, Released[Name]> ? never : Name
}[keyof Released]

/** With this constraint, the compiler's error names the call. */
type None<Name extends never> = Name

it('each call still fits its released signature', () => {
  expectTypeOf<None<Misfits<typeof identityReleased, typeof identity>>>().toBeNever()
  expectTypeOf<None<Misfits<typeof identityNodeReleased, typeof identityNode>>>().toBeNever()
  expectTypeOf<None<Misfits<typeof raftlogReleased, typeof raftlog>>>().toBeNever()
  expectTypeOf<None<Misfits<typeof raftlogNodeReleased, typeof raftlogNode>>>().toBeNever()
  expectTypeOf<None<Misfits<typeof secretsReleased, typeof secrets>>>().toBeNever()
  expectTypeOf<None<Misfits<typeof secretsNodeReleased, typeof secretsNode>>>().toBeNever()
  expectTypeOf<None<Misfits<typeof tokensReleased, typeof tokens>>>().toBeNever()
})

it('a call does not fit if it is gone, takes less, needs more, or returns less', () => {
  type Call = (input: string | number) => { readonly id: string }
  interface Present {
    takesMore: (input: unknown, options?: object) => { readonly id: string; readonly zone: string }
    takesLess: (input: string) => { readonly id: string }
    needsMore: (input: string | number, options: object) => { readonly id: string }
    returnsLess: (input: string | number) => { readonly id?: string }
  }
  type Found = Misfits<Record<keyof Present | 'gone', Call>, Present>
  expectTypeOf<Found>().toEqualTypeOf<'gone' | 'needsMore' | 'returnsLess' | 'takesLess'>()
})

it('this file imports the released signatures of all packages', () => {
  const packages = join(import.meta.dirname, '../../packages')
  const sourcesOf = (name: string): string[] =>
    readdirSync(join(packages, name, 'src'), { recursive: true, encoding: 'utf8' }).map(
      (path) => `${name}/src/${path.replaceAll('\\', '/')}`,
    )
  const names = readdirSync(packages, { withFileTypes: true }).flatMap((entry) =>
    entry.isDirectory() ? [entry.name] : [],
  )
  const existing = names.flatMap(sourcesOf).filter((path) => path.endsWith('/compat/signatures.ts'))
  const imported = readFileSync(import.meta.filename, 'utf8').match(/(?<=from '\.\.\/\.\.\/packages\/)[^']+/g)
  expect(imported?.toSorted()).toEqual(existing.toSorted())
})
