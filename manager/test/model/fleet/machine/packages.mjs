import { createRequire } from 'node:module'
import { join } from 'node:path'

const { FLEET_CHECKOUT = join(import.meta.dirname, '../../../../..') } = process.env
const { resolve } = createRequire(join(FLEET_CHECKOUT, 'test/package.json'))

/** Imports a built package of the checkout that is tested. */
export const load = async (name) => await import(resolve(`@leastwise/${name}`))
