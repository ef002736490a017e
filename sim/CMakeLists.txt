# The shipped gossip and replica on a virtual clock, network and disk. Never links node.
file(GLOB_RECURSE SIM_SOURCES CONFIGURE_DEPENDS src/*.c)
list(REMOVE_ITEM SIM_SOURCES ${CMAKE_CURRENT_SOURCE_DIR}/src/program/main.c)
add_library(sim STATIC ${SIM_SOURCES})
target_include_directories(sim PUBLIC include PRIVATE src ../gossip/src) # the oracles look inside
target_compile_options(sim PRIVATE ${BRIEF_OPTIONS})
target_link_libraries(sim PUBLIC gossip replica_files m)

add_executable(remora-sim src/program/main.c)
target_include_directories(remora-sim PRIVATE src)
target_link_libraries(remora-sim PRIVATE sim)
install(TARGETS remora-sim)

# The sources that hold a switch of replica/mutant.h, compiled with it. A program that links these objects takes all else
# from the archives as shipped: each object defines everything that its twin there does, so that the twin is never drawn in.
file(GLOB_RECURSE SWITCHABLE CONFIGURE_DEPENDS ../replica/src/*.c ../gossip/src/*.c)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${SWITCHABLE}) # a switch may come or go
set(SWITCHED)
foreach(source ${SWITCHABLE})
  file(STRINGS ${source} switches REGEX "REPLICA_MUTANT\\(" LIMIT_COUNT 1)
  if(switches)
    list(APPEND SWITCHED ${source})
  endif()
endforeach()
add_library(switched OBJECT EXCLUDE_FROM_ALL ${SWITCHED})
target_compile_definitions(switched PRIVATE REMORA_MUTANTS)
if(CMAKE_C_COMPILER_ID STREQUAL "GNU") # Every build compiles them, but only the gate needs their speed.
  target_compile_options(switched PRIVATE -Og -Wno-format-truncation -Wno-maybe-uninitialized)
endif()
target_include_directories(switched PRIVATE ../replica/src ../gossip/src)
target_include_directories(switched SYSTEM PRIVATE ${MSGPACK_INCLUDE_DIR})
target_link_libraries(switched PUBLIC gossip replica_files)
