/* Loads and unloads a plugin. It does not link the library, so that the plugin is its only user. */
#include <dlfcn.h>
#include <stdio.h>

int main(void) {
    void *plugin = dlopen("./plugin.so", RTLD_NOW);
    if (!plugin || dlclose(plugin)) {
        fprintf(stderr, "%s\n", dlerror());
        return 1;
    }

    /* The library's threads are still running, so it must have stayed loaded. */
    return !dlopen("libmeetpoint.so", RTLD_NOW | RTLD_NOLOAD);
}
