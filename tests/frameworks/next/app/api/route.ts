// A route handler, which must use the addon.

import { load } from "meetpoint";

import { echo } from "../echo";

export async function POST({ signal }: Request): Promise<Response> {
  return new Response(`${await echo(`route-${Date.now()}`, signal)}, ${await load()}`);
}
