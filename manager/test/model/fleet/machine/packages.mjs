import { createRequire } from 'node:module'
import { join } from 'node:path'

const { FLEET_CHECKOUT = join(import.meta.dirname, '../../../../..') } = process.env
const { resolve } = createRequire(join(FLEET_CHECKOUT, 'package.json'))

/** Imports a built entry point of the checkout that is tested. `cluster` stands for `leastwise` itself. */
export const load = async (name) => await import(resolve(`leastwise/${name}`.replace('/cluster', '')))
