// The parts of Node.js that this package uses. `@types/node` would also declare the globals of
// Node.js for the files that must run in a browser.

declare module "node:fs" {
  export function existsSync(file: string): boolean;
}

declare module "node:fs/promises" {
  export function readFile(file: string | URL): Promise<Uint8Array<ArrayBuffer>>;
}

declare module "node:module" {
  export interface Require {
    (name: string): unknown;
    resolve: { paths(name: string): string[] };
  }

  const Module: { createRequire(parent: string): Require };
  export default Module;
}

declare module "node:path" {
  const path: {
    dirname(file: string): string;
    isAbsolute(file: string): boolean;
    join(...parts: string[]): string;
  };
  export default path;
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

declare module "node:url" {
  export function fileURLToPath(url: string): string;
}

declare module "node:worker_threads" {
  export const isMainThread: boolean;
}
