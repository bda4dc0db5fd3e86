// The parts of Node.js that index.node.ts uses. `@types/node` would also declare the globals of
// Node.js for the files that must run in a browser.

declare module "node:fs/promises" {
  export function readFile(file: URL): Promise<Uint8Array<ArrayBuffer>>;
}

declare module "node:module" {
  export function createRequire(parent: string): (name: string) => unknown;
}

declare module "node:process" {
  const process: {
    arch: string;
    platform: string;
    env: Record<string, string | undefined>;
    emitWarning(message: string): void;
    once(event: "exit", listener: () => void): void;
  };
  export default process;
}

declare module "node:timers/promises" {
  export function setImmediate(): Promise<void>;
}

declare module "node:worker_threads" {
  export const isMainThread: boolean;
}
