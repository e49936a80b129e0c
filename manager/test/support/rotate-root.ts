import type { Manager } from 'leastwise'

/** Rotates the root, and waits until all nodes have renewed. */
export async function rotateRoot({ root }: Pick<Manager, 'root'>, options: { readonly exposed?: boolean } = {}) {
  await root.rotate(options)
  await root.rotated()
}
