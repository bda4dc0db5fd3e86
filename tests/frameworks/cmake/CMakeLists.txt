# An application that uses the installed C library. Set CMAKE_PREFIX_PATH to its directory.
cmake_minimum_required(VERSION 3.16)
project(client C)

set(CMAKE_C_STANDARD 99)
add_compile_options(-Wall -Wextra -Wpedantic -Wshadow -Wconversion -Werror)

find_package(meetpoint 0.2 REQUIRED)

add_executable(client client.c)
target_link_libraries(client PRIVATE meetpoint::meetpoint)

add_executable(client_static client.c)
target_link_libraries(client_static PRIVATE meetpoint::static)
