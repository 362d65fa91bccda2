package io.github.raftsman.lts;

import java.io.IOException;
import java.io.InputStream;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.jar.JarFile;
import org.objectweb.asm.AnnotationVisitor;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassVisitor;
import org.objectweb.asm.FieldVisitor;
import org.objectweb.asm.MethodVisitor;
import org.objectweb.asm.Opcodes;

/** What an application can see of classes, read from their files. */
final class ClassFiles {
    private static final int VISIBLE = Opcodes.ACC_PUBLIC | Opcodes.ACC_PROTECTED;

    /** Where files of classes are; null if there is none with that name. */
    interface Source {
        InputStream open(String file) throws IOException;
    }

    private ClassFiles() {}

    /** A class with its visible members, each as its name and type, and the run-time annotations of the class and its members. */
    static final class Shape extends ClassVisitor {
        final Set<String> members = new TreeSet<>();
        boolean isVisible;
        String parent;
        String[] interfaces;

        Shape() {
            super(Opcodes.ASM9);
        }

        @Override
        public void visit(int version, int access, String name, String signature, String parent, String[] interfaces) {
            this.isVisible = (access & VISIBLE) != 0;
            this.parent = parent;
            this.interfaces = interfaces;
        }

        @Override
        public AnnotationVisitor visitAnnotation(String type, boolean isRuntime) {
            return annotation("", type, isRuntime);
        }

        private AnnotationVisitor annotation(String member, String type, boolean isRuntime) {
            if (!isRuntime) {
                return null;
            }
            String name = member + "@" + type.substring(type.lastIndexOf('/') + 1, type.length() - 1);
            members.add(name);
            return values(name);
        }

        /** Adds one entry for each value, so that an annotation here may allow more than the one in LTS. */
        private AnnotationVisitor values(String prefix) {
            return new AnnotationVisitor(Opcodes.ASM9) {
                @Override
                public void visit(String name, Object value) {
                    members.add(prefix + (name == null ? "" : " " + name) + "=" + value);
                }

                @Override
                public void visitEnum(String name, String type, String value) {
                    visit(name, value);
                }

                @Override
                public AnnotationVisitor visitArray(String name) {
                    return values(prefix + " " + name);
                }
            };
        }

        @Override
        public MethodVisitor visitMethod(int access, String name, String type, String signature, String[] exceptions) {
            if ((access & VISIBLE) != 0 && (access & Opcodes.ACC_SYNTHETIC) == 0) {
                members.add(name + type);
                return new MethodVisitor(Opcodes.ASM9) {
                    @Override
                    public AnnotationVisitor visitAnnotation(String annotation, boolean isRuntime) {
                        return annotation(name + type, annotation, isRuntime);
                    }
                };
            }
            return null;
        }

        @Override
        public FieldVisitor visitField(int access, String name, String type, String signature, Object value) {
            if ((access & VISIBLE) != 0 && (access & Opcodes.ACC_SYNTHETIC) == 0) {
                members.add(name + " " + type + (value == null ? "" : " = " + value));
                return new FieldVisitor(Opcodes.ASM9) {
                    @Override
                    public AnnotationVisitor visitAnnotation(String annotation, boolean isRuntime) {
                        return annotation(name + " " + type, annotation, isRuntime);
                    }
                };
            }
            return null;
        }
    }

    /** The classes of a jar by their names, such as {@code com/github/ltsopensource/core/domain/Job}. */
    static Map<String, Shape> ofJar(String jar) throws IOException {
        Map<String, Shape> shapes = new TreeMap<>();
        try (JarFile file = new JarFile(jar)) {
            for (String name : (Iterable<String>) file.stream().map(Object::toString)::iterator) {
                if (name.endsWith(".class")) {
                    shapes.put(name.substring(0, name.length() - ".class".length()), read(file.getInputStream(file.getEntry(name))));
                }
            }
        }
        return shapes;
    }

    /** A class with what it inherits; null if it is not there. */
    static Shape whole(String name, Source source) throws IOException {
        InputStream file = name == null ? null : source.open(name + ".class");
        if (file == null) {
            return null;
        }
        Shape shape = read(file);
        inherit(shape, shape.parent, source);
        for (String one : shape.interfaces) {
            inherit(shape, one, source);
        }
        return shape;
    }

    private static void inherit(Shape shape, String from, Source source) throws IOException {
        Shape inherited = whole(from, source);
        if (inherited != null) {
            inherited.members.stream().filter(member -> !member.startsWith("<init>") && !member.startsWith("@")).forEach(shape.members::add);
        }
    }

    private static Shape read(InputStream file) throws IOException {
        try (InputStream in = file) {
            Shape shape = new Shape();
            new ClassReader(in).accept(shape, ClassReader.SKIP_CODE | ClassReader.SKIP_DEBUG | ClassReader.SKIP_FRAMES);
            return shape;
        }
    }
}
