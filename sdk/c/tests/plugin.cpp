// A plugin that uses a node while the dynamic loader's lock is held.
#include "client.hpp"

static Client client;
