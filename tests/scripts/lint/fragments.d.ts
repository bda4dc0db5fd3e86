// The names that TypeScript fragments in the manual may use without declaring them.

declare const join: typeof import("meetpoint").join;
declare const node: import("meetpoint").Node;
declare const stream: import("meetpoint").Stream;
declare const server: string;
declare const pass: import("meetpoint").FetchPass;
declare const file: File;
